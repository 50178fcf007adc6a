# Sedna's knowledge base. It does not check who connects, so network-policy.yaml has to.
apiVersion: v1
kind: Service
metadata:
  name: sedna-kb
  namespace: pysedna-system
spec:
  selector:
    app: sedna-kb
  ports:
    - name: tcp-0 # EdgeMesh reads the protocol from the name
      port: 9020
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sedna-kb
  namespace: pysedna-system
spec:
  strategy:
    type: Recreate # one process per database
  selector:
    matchLabels:
      app: sedna-kb
  template:
    metadata:
      labels:
        app: sedna-kb
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: node-role.kubernetes.io/edge
                    operator: DoesNotExist
      containers:
        - name: kb
          image: kubeedge/sedna-kb
          env:
            - name: KB_URL
              value: sqlite:///db/kb.sqlite3
            - name: KnowledgeBasePath # by default, uploaded models are in the container, and a restart loses them
              value: /db/files
          resources:
            requests:
              cpu: 50m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: database
              mountPath: /db
      volumes:
        - name: database # where Sedna keeps it. With several cloud nodes, use a PersistentVolumeClaim instead
          hostPath:
            path: /opt/kb-data
            type: DirectoryOrCreate

# The manager, with a standby. It needs the Sedna kinds and deploy/rbac.yaml; deploy/kustomization.yaml has them all.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pysedna-manager
  namespace: pysedna-system
spec:
  replicas: 2
  selector:
    matchLabels:
      app: pysedna-manager
  template:
    metadata:
      labels:
        app: pysedna-manager
    spec:
      serviceAccountName: pysedna-manager
      # The manager gives its workers 30 s to finish, and then writes the last events.
      terminationGracePeriodSeconds: 45
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: node-role.kubernetes.io/edge
                    operator: DoesNotExist
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: pysedna-manager
      containers:
        - name: manager
          image: pysedna
          args:
            - manager
            - --http=:8080
            - --reserved-account=$(NAMESPACE):$(ACCOUNT)
            - --edge=:9000
            - --edge-pod=$(POD)
            - --edge-secret=pysedna-edge-tls
            - --edge-account=$(NAMESPACE):sedna-lc
            - --knowledge-base-server= # none, unless the component in knowledge-base/ is added
            - --downloader-image=$(DOWNLOADER_IMAGE)
          env:
            - name: DOWNLOADER_IMAGE
              value: pysedna-downloader
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ACCOUNT
              valueFrom:
                fieldRef:
                  fieldPath: spec.serviceAccountName
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: tmp # Python loads a TLS key only from a file
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            medium: Memory

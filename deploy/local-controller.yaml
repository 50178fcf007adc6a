# Sedna's local controller on each node, with a tunnel that adds TLS and the token of the pod.
#
# The account has no permissions. Its tokens only prove to the manager on which node a pod runs.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sedna-lc
  namespace: pysedna-system
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: sedna-lc
  namespace: pysedna-system
spec:
  selector:
    matchLabels:
      app: sedna-lc
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 25% # an offline node counts, so the default of 1 would let it block every upgrade
  template:
    metadata:
      labels:
        app: sedna-lc
    spec:
      # Do not use the host network: workers do, so they could connect to the tunnel and act as the node.
      serviceAccountName: sedna-lc
      automountServiceAccountToken: false
      enableServiceLinks: false
      tolerations:
        - key: node-role.kubernetes.io/edge
          operator: Exists
        - key: nvidia.com/gpu
          operator: Exists
      containers:
        - name: tunnel
          image: pysedna
          args: [tunnel, --manager=$(MANAGER), --certificate=/certificate/tls.crt, --token=/token/token]
          env:
            - name: MANAGER
              value: sedna-edge:9000
          resources:
            requests:
              cpu: 10m
              memory: 48Mi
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
            - name: certificate
              mountPath: /certificate
            - name: token
              mountPath: /token
        - name: lc
          image: kubeedge/sedna-lc
          env:
            - name: GM_ADDRESS
              value: 127.0.0.1:9000
            - name: NODENAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          ports:
            - name: workers # it accepts reports from any client, so only the node itself may connect
              containerPort: 9100
              hostIP: 127.0.0.1
              hostPort: 9100
          resources:
            requests:
              cpu: 50m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: node
              mountPath: /rootfs
              mountPropagation: HostToContainer # for disks that are mounted later
      volumes:
        - name: certificate
          configMap:
            name: pysedna-edge-tls # the pod starts when the first leader has created it
        - name: token
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  expirationSeconds: 86400 # a node that restarts while it is offline cannot get a new one
        - name: node
          hostPath:
            path: /
---
# Keeps other pods from reporting through the address of this one. Its own node can always connect.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sedna-lc
  namespace: pysedna-system
spec:
  podSelector:
    matchLabels:
      app: sedna-lc
  policyTypes: [Ingress]

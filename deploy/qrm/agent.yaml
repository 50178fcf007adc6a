# The agent that makes the kernel of each node follow the priorities of pods (docs/qrm/oom-priority.md).
apiVersion: v1
kind: ServiceAccount
metadata:
  name: pysedna-qrm
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pysedna-qrm
rules:
  # The agent requests the pods of its node only, but RBAC cannot express that.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pysedna-qrm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pysedna-qrm
subjects:
  - kind: ServiceAccount
    name: pysedna-qrm
    namespace: kube-system
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: pysedna-qrm
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app: pysedna-qrm
  template:
    metadata:
      labels:
        app: pysedna-qrm
    spec:
      serviceAccountName: pysedna-qrm
      priorityClassName: system-node-critical
      hostPID: true # to change the oom_score_adj of other pods' processes
      tolerations:
        - operator: Exists
      containers:
        - name: agent
          image: pysedna:0.1.0
          command: [pysedna, qrm]
          args: [--http, ":8080"]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: QRM_CEILINGS
              valueFrom:
                configMapKeyRef:
                  name: pysedna-qrm
                  key: ceilings
                  optional: true
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 30
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
          resources:
            requests:
              cpu: 20m
              memory: 128Mi
            limits:
              memory: 256Mi
          securityContext:
            runAsUser: 0
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
              add:
                - SYS_RESOURCE # decrease oom_score_adj, which protects a pod; lock the agent in memory
                - DAC_OVERRIDE # change processes of other users
                - BPF # notice kills at once
                - PERFMON # the same
                - SYSLOG # learn whose memory limit was reached
                - SYS_NICE # run before the process that fills the memory
          volumeMounts:
            - name: cgroup
              mountPath: /sys/fs/cgroup
      volumes:
        - name: cgroup
          hostPath:
            path: /sys/fs/cgroup

# What the manager needs for BatchInferenceJobs, in addition to deploy/rbac.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pysedna-manager-batch-inference
rules:
  - apiGroups: [example.com]
    resources: [batchinferencejobs]
    verbs: [get, list, watch, delete]  # delete: after ttlSecondsAfterFinished
  - apiGroups: [example.com]
    resources: [batchinferencejobs/status]
    verbs: [patch]
  - apiGroups: [example.com]
    resources: [batchinferencejobs/finalizers]
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pysedna-manager-batch-inference
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pysedna-manager-batch-inference
subjects:
  - kind: ServiceAccount
    name: pysedna-manager
    namespace: pysedna-system

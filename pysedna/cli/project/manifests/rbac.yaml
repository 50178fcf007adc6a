apiVersion: v1
kind: ServiceAccount
metadata:
  name: PROJECT
  namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: PROJECT
rules:
  - apiGroups: [example.com]
    resources: [backupplans]
    verbs: [get, list, watch]
  - apiGroups: [example.com]
    resources: [backupplans/status]
    verbs: [update]
  - apiGroups: [example.com]
    resources: [backupplans/finalizers]  # some clusters require it for owner references
    verbs: [update]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, watch, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: PROJECT
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: PROJECT
subjects:
  - kind: ServiceAccount
    name: PROJECT
    namespace: default

# An agent that is stopped reads its own DaemonSet, to tell an upgrade from an uninstallation. Only an uninstallation
# detaches the BPF program that chooses the OOM victims.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: pysedna-qrm-map
  namespace: kube-system
rules:
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [pysedna-qrm]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: pysedna-qrm-map
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: pysedna-qrm-map
subjects:
  - kind: ServiceAccount
    name: pysedna-qrm
    namespace: kube-system

# What `pysedna manager --edge` needs besides deploy/rbac.yaml (docs/sedna/deploying.md describes it).
#
# Local controllers connect to this Service. The leading manager moves the label in the selector to its own pod.
apiVersion: v1
kind: Service
metadata:
  name: sedna-edge
  namespace: pysedna-system
spec:
  selector:
    app: pysedna-manager
    sedna.io/serves-edge: "true"
  publishNotReadyAddresses: true # the leader also serves the nodes while one of its controllers is not ready
  ports:
    - name: tcp-0 # EdgeMesh reads the protocol from the name
      port: 9000
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pysedna-manager-edge
rules:
  # The credentials of Datasets, Models and learning jobs, which are sent over encrypted connections only. Leave it out if
  # none of them has any.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
  # To authenticate edge nodes (--edge-account).
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pysedna-manager-edge
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pysedna-manager-edge
subjects:
  - kind: ServiceAccount
    name: pysedna-manager
    namespace: pysedna-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: pysedna-manager-edge
  namespace: pysedna-system
rules:
  # What each node has, in one ConfigMap per node, and the certificate of --edge-secret.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, create, patch]
  # To label the leader's pod (--edge-pod).
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, patch]
  # To store the certificate (--edge-secret).
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: pysedna-manager-edge
  namespace: pysedna-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: pysedna-manager-edge
subjects:
  - kind: ServiceAccount
    name: pysedna-manager
    namespace: pysedna-system
---
# Local controllers connect from the nodes, whose addresses a policy cannot select; the manager checks who connects.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pysedna-manager-edge
  namespace: pysedna-system
spec:
  podSelector:
    matchLabels:
      app: pysedna-manager
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 9000
          protocol: TCP

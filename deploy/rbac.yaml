# What the manager may do, and nothing more: each rule is a call that its controllers make (docs/sedna/deploying.md says why).
# Apply with: kubectl apply -f deploy/rbac.yaml
#
# To act in some namespaces only (`--namespace`), bind the ClusterRole with a RoleBinding in each of them instead of the
# ClusterRoleBinding.
#
# Keep this namespace for administrators: a user who can create pods in it can act as the manager.
apiVersion: v1
kind: Namespace
metadata:
  name: pysedna-system
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: pysedna-manager
  namespace: pysedna-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pysedna-manager
rules:
  # Sedna's objects: read, and read once more before their children are changed.
  - apiGroups: [sedna.io]
    resources:
      - datasets
      - models
      - featureextractionservices
      - federatedlearningjobs
      - incrementallearningjobs
      - jointinferenceservices
      - lifelonglearningjobs
      - objectsearchservices
      - objecttrackingservices
      - reidjobs
      - videoanalyticsjobs
    verbs: [get, list, watch]
  # Only their status is written.
  - apiGroups: [sedna.io]
    resources:
      - datasets/status
      - models/status
      - featureextractionservices/status
      - federatedlearningjobs/status
      - incrementallearningjobs/status
      - jointinferenceservices/status
      - lifelonglearningjobs/status
      - objectsearchservices/status
      - objecttrackingservices/status
      - reidjobs/status
      - videoanalyticsjobs/status
    verbs: [patch]
  # Finished jobs are deleted after the time in ttlSecondsAfterFinished.
  - apiGroups: [sedna.io]
    resources: [reidjobs, videoanalyticsjobs]
    verbs: [delete]
  # For clusters that check who may block the deletion of an owner (OwnerReferencesPermissionEnforcement).
  - apiGroups: [sedna.io]
    resources:
      - featureextractionservices/finalizers
      - federatedlearningjobs/finalizers
      - incrementallearningjobs/finalizers
      - jointinferenceservices/finalizers
      - lifelonglearningjobs/finalizers
      - objectsearchservices/finalizers
      - objecttrackingservices/finalizers
      - reidjobs/finalizers
      - videoanalyticsjobs/finalizers
    verbs: [update]
  # Children.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, patch, delete] # patch: only to adopt the pods of Sedna's Global Manager
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [get, create, update, delete]
  # Asked for as metadata only; RBAC cannot tell that from reading them whole.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # Only for the status page, while it is open.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pysedna-manager
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pysedna-manager
subjects:
  - kind: ServiceAccount
    name: pysedna-manager
    namespace: pysedna-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: pysedna-manager-lease
  namespace: pysedna-system
rules:
  # A create cannot be limited to a name: the name is in the body.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [pysedna-manager]
    verbs: [get, update, watch]
  # Events of the Lease, also where the ClusterRole is bound in other namespaces only.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: pysedna-manager-lease
  namespace: pysedna-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: pysedna-manager-lease
subjects:
  - kind: ServiceAccount
    name: pysedna-manager
    namespace: pysedna-system

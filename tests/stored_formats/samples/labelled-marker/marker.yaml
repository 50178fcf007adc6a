apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    marker.pysedna.io/test.app.example.com: 84dc0a8d-d26b-4aee-a256-3635577e1659/2
  creationTimestamp: '2027-01-05T18:04:43Z'
  finalizers:
  - pysedna.io/test.app.example.com
  generation: 1
  managedFields:
  - apiVersion: example.com/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          .: {}
          f:marker.pysedna.io/test.app.example.com: {}
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
      f:spec:
        .: {}
        f:role: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-05T18:04:43Z'
  - apiVersion: example.com/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:status:
        .: {}
        f:conditions: {}
        f:observedGeneration: {}
    manager: test.app.example.com
    operation: Update
    subresource: status
    time: '2027-01-05T18:04:43Z'
  name: a
  namespace: marker
  resourceVersion: '208'
  uid: 84dc0a8d-d26b-4aee-a256-3635577e1659
spec:
  role: marker
status:
  conditions:
  - lastTransitionTime: '2027-01-05T18:04:43Z'
    message: ''
    observedGeneration: 1
    reason: ChildrenReady
    status: 'True'
    type: Ready
  observedGeneration: 1
---
apiVersion: apps/v1
data: {}
kind: ControllerRevision
metadata:
  creationTimestamp: '2027-01-05T18:04:43Z'
  labels:
    pysedna.io/deletion-marker: 'true'
    velero.io/exclude-from-backup: 'true'
  managedFields:
  - apiVersion: apps/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:data: {}
      f:metadata:
        f:labels:
          .: {}
          f:pysedna.io/deletion-marker: {}
          f:velero.io/exclude-from-backup: {}
        f:ownerReferences:
          .: {}
          k:{"uid":"84dc0a8d-d26b-4aee-a256-3635577e1659"}: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-05T18:04:43Z'
  name: pysedna-deletion-marker-5f28695e9f74edf9
  namespace: marker
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: false
    controller: true
    kind: App
    name: a
    uid: 84dc0a8d-d26b-4aee-a256-3635577e1659
  resourceVersion: '205'
  uid: 21e9802a-3a8b-4388-8929-efca148a8ba6
revision: 0
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 57f8fa3a60161f779e91d34922057586
    pysedna.io/owner: marker/a
    pysedna.io/owner-uid: 84dc0a8d-d26b-4aee-a256-3635577e1659
    pysedna.io/part-digests: 4a443692 a316832c 155bdd53 87d2fae0 d1496b87 63933f1b
      dc1cec41 2b289485 2bda39c1
    pysedna.io/written-for: ClusterRole.rbac.authorization.k8s.io marker
  creationTimestamp: '2027-01-05T18:04:43Z'
  labels:
    pysedna.io/controller: test.app.example.com
  managedFields:
  - apiVersion: rbac.authorization.k8s.io/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:pysedna.io/controller: {}
          f:pysedna.io/digest: {}
          f:pysedna.io/owner: {}
          f:pysedna.io/owner-uid: {}
          f:pysedna.io/part-digests: {}
          f:pysedna.io/written-for: {}
        f:labels:
          f:pysedna.io/controller: {}
      f:rules: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T18:04:43Z'
  name: marker
  resourceVersion: '207'
  uid: 156e274e-6b33-4ea4-9a80-58a578aa1f57
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get

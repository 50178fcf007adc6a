apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    marker.pysedna.io/test.app.example.com: dbe4bbe3-f188-40c9-adf1-81d619f18f7a
  creationTimestamp: '2027-01-05T06:16:39Z'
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
    time: '2027-01-05T06:16:39Z'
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
    time: '2027-01-05T06:16:39Z'
  name: a
  namespace: marker
  resourceVersion: '219'
  uid: dbe4bbe3-f188-40c9-adf1-81d619f18f7a
spec:
  role: marker
status:
  conditions:
  - lastTransitionTime: '2027-01-05T06:16:39Z'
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
  creationTimestamp: '2027-01-05T06:16:39Z'
  managedFields:
  - apiVersion: apps/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:data: {}
      f:metadata:
        f:ownerReferences:
          .: {}
          k:{"uid":"dbe4bbe3-f188-40c9-adf1-81d619f18f7a"}: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-05T06:16:39Z'
  name: pysedna-deletion-marker-3d9f7a5ea881b6fc
  namespace: marker
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: false
    controller: false
    kind: App
    name: a
    uid: dbe4bbe3-f188-40c9-adf1-81d619f18f7a
  resourceVersion: '216'
  uid: 4863cf01-a33b-48de-83cf-c40425ac882c
revision: 0
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 57f8fa3a60161f779e91d34922057586
    pysedna.io/owner: marker/a
    pysedna.io/owner-uid: dbe4bbe3-f188-40c9-adf1-81d619f18f7a
    pysedna.io/part-digests: 4a443692 a316832c 155bdd53 87d2fae0 d1496b87 63933f1b
      dc1cec41 2b289485 2bda39c1
    pysedna.io/written-for: ClusterRole.rbac.authorization.k8s.io marker
  creationTimestamp: '2027-01-05T06:16:39Z'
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
    time: '2027-01-05T06:16:39Z'
  name: marker
  resourceVersion: '218'
  uid: 7472c7f0-c565-4a63-b1e0-b350d98021f6
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get

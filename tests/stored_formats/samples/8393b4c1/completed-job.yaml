apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    completed.pysedna.io/test.app.example.com: '{"completed-job/restore":["ac844a67db574db6","8a8b81e9-6844-40ae-8bcb-103e69033779",""]}'
  creationTimestamp: '2027-01-05T04:52:26Z'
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
          f:completed.pysedna.io/test.app.example.com: {}
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
      f:spec:
        .: {}
        f:restore: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-05T04:52:26Z'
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
    time: '2027-01-05T04:52:26Z'
  name: a
  namespace: completed-job
  resourceVersion: '215'
  uid: cfd429d1-50a2-4f05-bdf3-59240763a207
spec:
  restore: restore:1
status:
  conditions:
  - lastTransitionTime: '2027-01-05T04:52:26Z'
    message: ''
    observedGeneration: 1
    reason: ChildrenReady
    status: 'True'
    type: Ready
  observedGeneration: 1

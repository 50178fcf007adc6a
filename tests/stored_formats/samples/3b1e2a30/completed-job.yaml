apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    completed.pysedna.io/test.app.example.com: '{"completed-job/restore":["8a017b646bf14073","4479ee4f-f8e0-48c6-af0a-93811c5e53a4"]}'
  creationTimestamp: '2027-01-05T04:52:40Z'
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
    time: '2027-01-05T04:52:40Z'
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
    time: '2027-01-05T04:52:40Z'
  name: a
  namespace: completed-job
  resourceVersion: '215'
  uid: 4750a54f-67b1-4630-b5f8-8615dd873deb
spec:
  restore: restore:1
status:
  conditions:
  - lastTransitionTime: '2027-01-05T04:52:40Z'
    message: ''
    observedGeneration: 1
    reason: ChildrenReady
    status: 'True'
    type: Ready
  observedGeneration: 1

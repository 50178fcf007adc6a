apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    completed.pysedna.io/test.app.example.com: '{"completed-job-without-updates/restore":["56664da9b4ef51f4","6e80d32c-64fd-4aa3-9aec-764b4219b87c"]}'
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
  namespace: completed-job-without-updates
  resourceVersion: '226'
  uid: 5182f994-4140-40af-bd21-3fdd06593280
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

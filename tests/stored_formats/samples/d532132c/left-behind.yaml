apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 57f8fa3a60161f779e91d34922057586
    pysedna.io/owner: left-behind/a
    pysedna.io/owner-uid: 176882a9-0175-49ba-abca-808c616cbd70
    pysedna.io/part-digests: 4a443692 a316832c 155bdd53 87d2fae0 d1496b87 63933f1b
      dc1cec41 2b289485 2bda39c1
    pysedna.io/written-for: ClusterRole.rbac.authorization.k8s.io left-behind
  creationTimestamp: '2027-01-06T06:12:14Z'
  labels:
    pysedna.io/controller: test.app.example.com
    pysedna.io/left-behind: 'true'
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
    time: '2027-01-06T06:12:14Z'
  - apiVersion: rbac.authorization.k8s.io/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:pysedna.io/left-behind: {}
    manager: test.app.example.com
    operation: Update
    time: '2027-01-06T06:12:15Z'
  name: left-behind
  resourceVersion: '243'
  uid: 3ffe861b-1f30-4910-8287-afa0bf637227
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get

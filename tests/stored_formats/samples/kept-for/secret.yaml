apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    secrets.pysedna.io/test.app.example.com: secret/login=087ed748-2694-4edc-acfe-c9b9cff103b1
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
          f:secrets.pysedna.io/test.app.example.com: {}
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
      f:spec:
        .: {}
        f:database: {}
        f:web:
          .: {}
          f:image: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-05T18:04:44Z'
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
    time: '2027-01-05T18:04:44Z'
  name: a
  namespace: secret
  resourceVersion: '216'
  uid: 0b008e3a-f7b2-44fc-934b-b77cee51ff26
spec:
  database: {}
  web:
    image: web:1
status:
  conditions:
  - lastTransitionTime: '2027-01-05T18:04:44Z'
    message: 'Deployment secret/web is not ready: 0 of 1 replicas are created'
    observedGeneration: 1
    reason: ChildNotReady
    status: 'False'
    type: Ready
  observedGeneration: 1
---
apiVersion: v1
data:
  password: NTI2OGM4OWY=
kind: Secret
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 51e190a3303532fd970c38c9baa254ac
    pysedna.io/keep: with-claims
    pysedna.io/kept-for: db
    pysedna.io/owner: secret/a
    pysedna.io/owner-uid: 0b008e3a-f7b2-44fc-934b-b77cee51ff26
    pysedna.io/part-digests: ''
    pysedna.io/written-for: Secret secret/login
  creationTimestamp: '2027-01-05T18:04:44Z'
  labels:
    pysedna.io/controller: test.app.example.com
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:data:
        f:password: {}
      f:metadata:
        f:annotations:
          f:pysedna.io/controller: {}
          f:pysedna.io/digest: {}
          f:pysedna.io/keep: {}
          f:pysedna.io/kept-for: {}
          f:pysedna.io/owner: {}
          f:pysedna.io/owner-uid: {}
          f:pysedna.io/part-digests: {}
          f:pysedna.io/written-for: {}
        f:labels:
          f:pysedna.io/controller: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T18:04:44Z'
  name: login
  namespace: secret
  resourceVersion: '212'
  uid: 087ed748-2694-4edc-acfe-c9b9cff103b1
type: Opaque
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 2b55c9993ebdfdf469c7bccea0fa6433
    pysedna.io/owner: secret/a
    pysedna.io/owner-uid: 0b008e3a-f7b2-44fc-934b-b77cee51ff26
    pysedna.io/part-digests: 6979cbbb 8eb25531 7f68e455 bedaff4a 6af2c2a8 c6f26f7a
      7ede9502 2a9fa79c dd46529f 49ef4b94 efc7b358 fb1b3d23 d62d8a98 b8e467f8
    pysedna.io/written-for: Deployment.apps secret/web
  creationTimestamp: '2027-01-05T18:04:44Z'
  generation: 1
  labels:
    pysedna.io/controller: test.app.example.com
  managedFields:
  - apiVersion: apps/v1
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
        f:ownerReferences:
          k:{"uid":"0b008e3a-f7b2-44fc-934b-b77cee51ff26"}: {}
      f:spec:
        f:selector: {}
        f:template:
          f:metadata:
            f:labels:
              f:app: {}
          f:spec:
            f:containers:
              k:{"name":"main"}:
                .: {}
                f:image: {}
                f:name: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T18:04:44Z'
  name: web
  namespace: secret
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: 0b008e3a-f7b2-44fc-934b-b77cee51ff26
  resourceVersion: '213'
  uid: 12646bf9-fcb0-4022-b652-22fe4dd07d83
spec:
  progressDeadlineSeconds: 600
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app: web
  strategy:
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 25%
    type: RollingUpdate
  template:
    metadata:
      labels:
        app: web
    spec:
      containers:
      - image: web:1
        imagePullPolicy: IfNotPresent
        name: main
        resources: {}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      dnsPolicy: ClusterFirst
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext: {}
      terminationGracePeriodSeconds: 30
status: {}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 3d2b949c61db6c00b0dd583d7f8c2dd7
    pysedna.io/owner: secret/a
    pysedna.io/owner-uid: 0b008e3a-f7b2-44fc-934b-b77cee51ff26
    pysedna.io/part-digests: 04974544 24018915 66f7c76a 319882ac 1e05789b fd83f011
      579e6e03 214f1ee3 5380ce33 9a7d05fa 5e5c7715 4a0e0e79 19a77cb7 c95e4aba 5b82d037
      7588927c be95bd07 6439cd4b fab54fe9 a5f44ddf b8e467f8 cfd62c83 7ab9137d e0e24660
    pysedna.io/written-for: StatefulSet.apps secret/db
  creationTimestamp: '2027-01-05T18:04:44Z'
  generation: 1
  labels:
    pysedna.io/controller: test.app.example.com
  managedFields:
  - apiVersion: apps/v1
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
        f:ownerReferences:
          k:{"uid":"0b008e3a-f7b2-44fc-934b-b77cee51ff26"}: {}
      f:spec:
        f:selector: {}
        f:template:
          f:metadata:
            f:labels:
              f:app: {}
          f:spec:
            f:containers:
              k:{"name":"main"}:
                .: {}
                f:image: {}
                f:name: {}
        f:volumeClaimTemplates: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T18:04:44Z'
  name: db
  namespace: secret
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: 0b008e3a-f7b2-44fc-934b-b77cee51ff26
  resourceVersion: '214'
  uid: 5c90c2b0-3081-467e-9193-7d0f3416a209
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: OrderedReady
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app: db
  serviceName: ''
  template:
    metadata:
      labels:
        app: db
    spec:
      containers:
      - image: db:1
        imagePullPolicy: IfNotPresent
        name: main
        resources: {}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      dnsPolicy: ClusterFirst
      restartPolicy: Always
      schedulerName: default-scheduler
      securityContext: {}
      terminationGracePeriodSeconds: 30
  updateStrategy:
    rollingUpdate:
      partition: 0
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
      volumeMode: Filesystem
    status:
      phase: Pending
status:
  availableReplicas: 0
  replicas: 0

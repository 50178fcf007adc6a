apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    secrets.pysedna.io/test.app.example.com: secret/login=dd81aa3c-021c-41c0-be1c-da8f9b079ed1
  creationTimestamp: '2027-01-05T18:04:36Z'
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
    time: '2027-01-05T18:04:36Z'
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
    time: '2027-01-05T18:04:36Z'
  name: a
  namespace: secret
  resourceVersion: '209'
  uid: e8b53ba0-d6c3-4f14-be94-7678515f826f
spec:
  database: {}
  web:
    image: web:1
status:
  conditions:
  - lastTransitionTime: '2027-01-05T18:04:36Z'
    message: 'Deployment secret/web is not ready: 0 of 1 replicas are created'
    observedGeneration: 1
    reason: ChildNotReady
    status: 'False'
    type: Ready
  observedGeneration: 1
---
apiVersion: v1
data:
  password: MjVhODQwNmI=
kind: Secret
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 51e190a3303532fd970c38c9baa254ac
    pysedna.io/keep: with-claims
    pysedna.io/owner: secret/a
    pysedna.io/owner-uid: e8b53ba0-d6c3-4f14-be94-7678515f826f
    pysedna.io/part-digests: ''
    pysedna.io/written-for: Secret secret/login
  creationTimestamp: '2027-01-05T18:04:36Z'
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
          f:pysedna.io/owner: {}
          f:pysedna.io/owner-uid: {}
          f:pysedna.io/part-digests: {}
          f:pysedna.io/written-for: {}
        f:labels:
          f:pysedna.io/controller: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T18:04:36Z'
  name: login
  namespace: secret
  resourceVersion: '205'
  uid: dd81aa3c-021c-41c0-be1c-da8f9b079ed1
type: Opaque
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 2b55c9993ebdfdf469c7bccea0fa6433
    pysedna.io/owner: secret/a
    pysedna.io/owner-uid: e8b53ba0-d6c3-4f14-be94-7678515f826f
    pysedna.io/part-digests: 6979cbbb 8eb25531 7f68e455 bedaff4a 6af2c2a8 c6f26f7a
      7ede9502 2a9fa79c dd46529f 49ef4b94 efc7b358 fb1b3d23 d62d8a98 b8e467f8
    pysedna.io/written-for: Deployment.apps secret/web
  creationTimestamp: '2027-01-05T18:04:36Z'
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
          k:{"uid":"e8b53ba0-d6c3-4f14-be94-7678515f826f"}: {}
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
    time: '2027-01-05T18:04:36Z'
  name: web
  namespace: secret
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: e8b53ba0-d6c3-4f14-be94-7678515f826f
  resourceVersion: '206'
  uid: 62e228e0-433b-4cc9-a776-4c3832e9c3ab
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
    pysedna.io/digest: 17d6ff63405329f211c9b802fe7d7c8c
    pysedna.io/owner: secret/a
    pysedna.io/owner-uid: e8b53ba0-d6c3-4f14-be94-7678515f826f
    pysedna.io/part-digests: 6a533b9f d285ce35 66f7c76a 438ab122 1e05789b fd83f011
      579e6e03 0cfe62e6 5380ce33 9a7d05fa 5e5c7715 a402b51c 19a77cb7 c95e4aba 5b82d037
      f05dc65c be95bd07 6439cd4b fab54fe9 84230322 a5f44ddf b8e467f8 cfd62c83 7ab9137d
      caad0b02 e0e24660 abca820d 790194d3
    pysedna.io/written-for: StatefulSet.apps secret/db
  creationTimestamp: '2027-01-05T18:04:36Z'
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
          k:{"uid":"e8b53ba0-d6c3-4f14-be94-7678515f826f"}: {}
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
                f:envFrom: {}
                f:image: {}
                f:name: {}
        f:volumeClaimTemplates: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T18:04:36Z'
  name: db
  namespace: secret
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: e8b53ba0-d6c3-4f14-be94-7678515f826f
  resourceVersion: '207'
  uid: 73461b19-eef6-434d-96cb-6ab406501dc8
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
      - envFrom:
        - secretRef:
            name: login
        image: db:1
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

apiVersion: example.com/v1
kind: App
metadata:
  creationTimestamp: '2027-01-06T06:12:11Z'
  finalizers:
  - pysedna.io/test.app.example.com
  generation: 2
  managedFields:
  - apiVersion: example.com/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
      f:spec:
        .: {}
        f:database:
          .: {}
          f:podManagementPolicy: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-06T06:12:11Z'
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
    time: '2027-01-06T06:12:12Z'
  name: a
  namespace: when-deleted
  resourceVersion: '218'
  uid: 0db14482-b231-459d-ba00-b68941b0ff8d
spec:
  database:
    podManagementPolicy: Parallel
status:
  conditions:
  - lastTransitionTime: '2027-01-06T06:12:11Z'
    message: 'StatefulSet when-deleted/db is not ready: it has to be replaced, but
      its controller has not seen its latest spec yet'
    observedGeneration: 2
    reason: ChildNotReady
    status: 'False'
    type: Ready
  observedGeneration: 2
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 3d2b949c61db6c00b0dd583d7f8c2dd7
    pysedna.io/owner: when-deleted/a
    pysedna.io/owner-uid: 0db14482-b231-459d-ba00-b68941b0ff8d
    pysedna.io/part-digests: 04974544 24018915 66f7c76a 319882ac 1e05789b fd83f011
      579e6e03 214f1ee3 5380ce33 9a7d05fa 5e5c7715 4a0e0e79 19a77cb7 c95e4aba 5b82d037
      7588927c be95bd07 6439cd4b fab54fe9 a5f44ddf b8e467f8 cfd62c83 7ab9137d e0e24660
    pysedna.io/when-deleted: Delete
    pysedna.io/written-for: StatefulSet.apps when-deleted/db
  creationTimestamp: '2027-01-06T06:12:11Z'
  generation: 3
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
          k:{"uid":"0db14482-b231-459d-ba00-b68941b0ff8d"}: {}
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
    time: '2027-01-06T06:12:11Z'
  - apiVersion: apps/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:status:
        f:observedGeneration: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    subresource: status
    time: '2027-01-06T06:12:11Z'
  - apiVersion: apps/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:pysedna.io/when-deleted: {}
      f:spec:
        f:persistentVolumeClaimRetentionPolicy:
          f:whenDeleted: {}
    manager: pysedna-replacement
    operation: Update
    time: '2027-01-06T06:12:12Z'
  name: db
  namespace: when-deleted
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: 0db14482-b231-459d-ba00-b68941b0ff8d
  resourceVersion: '217'
  uid: 9c159138-056f-4d89-8409-4196b9e5b0e0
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
  observedGeneration: 2
  replicas: 0

apiVersion: example.com/v1
kind: App
metadata:
  creationTimestamp: '2027-01-06T06:12:12Z'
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
        f:database: {}
        f:size: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-06T06:12:13Z'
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
    time: '2027-01-06T06:12:13Z'
  name: a
  namespace: requested-size
  resourceVersion: '231'
  uid: 25ae3af5-dcff-4299-a81c-78333473d655
spec:
  database: {}
  size: 3Gi
status:
  conditions:
  - lastTransitionTime: '2027-01-06T06:12:13Z'
    message: 'StatefulSet requested-size/db is not ready: the PersistentVolumeClaim
      data-db-0 is being resized to 3Gi'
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
    pysedna.io/digest: 6eeec5575930071e752a83060504d62a
    pysedna.io/owner: requested-size/a
    pysedna.io/owner-uid: 25ae3af5-dcff-4299-a81c-78333473d655
    pysedna.io/part-digests: 04974544 24018915 66f7c76a 319882ac 1e05789b fd83f011
      579e6e03 214f1ee3 5380ce33 9a7d05fa 5e5c7715 4a0e0e79 19a77cb7 c95e4aba 5b82d037
      7588927c be95bd07 6439cd4b fab54fe9 a5f44ddf b8e467f8 cfd62c83 7ab9137d e0e24660
    pysedna.io/written-for: StatefulSet.apps requested-size/db
  creationTimestamp: '2027-01-06T06:12:13Z'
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
          k:{"uid":"25ae3af5-dcff-4299-a81c-78333473d655"}: {}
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
    time: '2027-01-06T06:12:13Z'
  - apiVersion: apps/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:status:
        f:currentReplicas: {}
        f:observedGeneration: {}
        f:readyReplicas: {}
        f:replicas: {}
        f:updatedReplicas: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    subresource: status
    time: '2027-01-06T06:12:13Z'
  name: db
  namespace: requested-size
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: 25ae3af5-dcff-4299-a81c-78333473d655
  resourceVersion: '229'
  uid: b0cf4592-0e77-4855-9ed1-0503db704073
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
  currentReplicas: 1
  observedGeneration: 1
  readyReplicas: 1
  replicas: 1
  updatedReplicas: 1
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    pysedna.io/requested-size: 3Gi 25ae3af5-dcff-4299-a81c-78333473d655
  creationTimestamp: '2027-01-06T06:12:13Z'
  finalizers:
  - kubernetes.io/pvc-protection
  labels:
    app: db
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          .: {}
          f:app: {}
      f:spec:
        f:accessModes: {}
        f:resources:
          f:requests: {}
        f:storageClassName: {}
        f:volumeMode: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-06T06:12:13Z'
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:status:
        f:capacity:
          .: {}
          f:storage: {}
        f:phase: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    subresource: status
    time: '2027-01-06T06:12:13Z'
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          .: {}
          f:pysedna.io/requested-size: {}
      f:spec:
        f:resources:
          f:requests:
            f:storage: {}
    manager: test.app.example.com
    operation: Update
    time: '2027-01-06T06:12:13Z'
  name: data-db-0
  namespace: requested-size
  resourceVersion: '230'
  uid: 28c72786-dbb6-41b7-90bb-158fdf982b55
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 3Gi
  storageClassName: growing
  volumeMode: Filesystem
status:
  capacity:
    storage: 1Gi
  phase: Bound

apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    secrets.pysedna.io/test.app.example.com: children/login=b157c146-2cf8-4c62-bc1f-d7d25ebf8e4c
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
          f:secrets.pysedna.io/test.app.example.com: {}
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
      f:spec:
        .: {}
        f:restore: {}
        f:role: {}
        f:web:
          .: {}
          f:args: {}
          f:image: {}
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
  namespace: children
  resourceVersion: '226'
  uid: d522e06c-6c3a-4874-9c44-f50cf156336e
spec:
  restore: restore:1
  role: children
  web:
    args:
    - --debug
    image: web:1
status:
  conditions:
  - lastTransitionTime: '2027-01-05T04:52:26Z'
    message: 'Deployment children/web is not ready: 0 of 1 replicas are created'
    observedGeneration: 1
    reason: ChildNotReady
    status: 'False'
    type: Ready
  observedGeneration: 1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 75de8e48d77449016e5d59389e485ba6
    pysedna.io/owner: children/a
    pysedna.io/owner-uid: d522e06c-6c3a-4874-9c44-f50cf156336e
    pysedna.io/part-digests: c51853ba 50ab3ae4 7f68e455 320c01a0 6af2c2a8 c6f26f7a f14c11f2 2a9fa79c dd46529f 982887c8 efc7b358
      989a9d61 6fbdeed8 d62d8a98 b8e467f8 8786dba0
    pysedna.io/written-for: Deployment.apps children/web
  creationTimestamp: '2027-01-05T04:52:26Z'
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
          k:{"uid":"d522e06c-6c3a-4874-9c44-f50cf156336e"}: {}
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
                f:args: {}
                f:image: {}
                f:name: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T04:52:26Z'
  name: web
  namespace: children
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: d522e06c-6c3a-4874-9c44-f50cf156336e
  resourceVersion: '223'
  uid: 912cc403-a5df-4154-96e7-4395990df5e4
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
      - args:
        - --debug
        image: web:1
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
apiVersion: v1
data:
  password: NDUwMzE4YjQ=
kind: Secret
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 51e190a3303532fd970c38c9baa254ac
    pysedna.io/owner: children/a
    pysedna.io/owner-uid: d522e06c-6c3a-4874-9c44-f50cf156336e
    pysedna.io/part-digests: ''
    pysedna.io/written-for: Secret children/login
  creationTimestamp: '2027-01-05T04:52:26Z'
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
          f:pysedna.io/owner: {}
          f:pysedna.io/owner-uid: {}
          f:pysedna.io/part-digests: {}
          f:pysedna.io/written-for: {}
        f:labels:
          f:pysedna.io/controller: {}
        f:ownerReferences:
          k:{"uid":"d522e06c-6c3a-4874-9c44-f50cf156336e"}: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T04:52:26Z'
  name: login
  namespace: children
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: d522e06c-6c3a-4874-9c44-f50cf156336e
  resourceVersion: '221'
  uid: b157c146-2cf8-4c62-bc1f-d7d25ebf8e4c
type: Opaque
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 57f8fa3a60161f779e91d34922057586
    pysedna.io/owner: children/a
    pysedna.io/owner-uid: d522e06c-6c3a-4874-9c44-f50cf156336e
    pysedna.io/part-digests: 4a443692 a316832c 155bdd53 87d2fae0 d1496b87 63933f1b dc1cec41 2b289485 2bda39c1
    pysedna.io/written-for: ClusterRole.rbac.authorization.k8s.io children
  creationTimestamp: '2027-01-05T04:52:26Z'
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
    time: '2027-01-05T04:52:26Z'
  name: children
  resourceVersion: '222'
  uid: 4a0311b7-9cf0-458f-8b43-96dbc0336261
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
---
apiVersion: batch/v1
kind: Job
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: c5e2b48856c667011c366532e62a2c2a
    pysedna.io/owner: children/a
    pysedna.io/owner-uid: d522e06c-6c3a-4874-9c44-f50cf156336e
    pysedna.io/part-digests: c0a8ff20 a7ec1d0f 19345552 4c99ee88 86e723fb 8be1b51c 1d7385b0 56dd9242 b8e467f8
    pysedna.io/ttl-seconds-after-finished: '3600'
    pysedna.io/written-for: Job.batch children/restore
  creationTimestamp: '2027-01-05T04:52:26Z'
  generation: 1
  labels:
    pysedna.io/controller: test.app.example.com
  managedFields:
  - apiVersion: batch/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          f:pysedna.io/controller: {}
          f:pysedna.io/digest: {}
          f:pysedna.io/owner: {}
          f:pysedna.io/owner-uid: {}
          f:pysedna.io/part-digests: {}
          f:pysedna.io/ttl-seconds-after-finished: {}
          f:pysedna.io/written-for: {}
        f:labels:
          f:pysedna.io/controller: {}
        f:ownerReferences:
          k:{"uid":"d522e06c-6c3a-4874-9c44-f50cf156336e"}: {}
      f:spec:
        f:template:
          f:spec:
            f:containers:
              k:{"name":"main"}:
                .: {}
                f:image: {}
                f:name: {}
            f:restartPolicy: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-05T04:52:26Z'
  name: restore
  namespace: children
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: d522e06c-6c3a-4874-9c44-f50cf156336e
  resourceVersion: '224'
  uid: 5722c258-70a7-406e-b641-97e0d75224c3
spec:
  backoffLimit: 6
  completionMode: NonIndexed
  completions: 1
  manualSelector: false
  parallelism: 1
  podReplacementPolicy: TerminatingOrFailed
  selector:
    matchLabels:
      batch.kubernetes.io/controller-uid: 5722c258-70a7-406e-b641-97e0d75224c3
  suspend: false
  template:
    metadata:
      labels:
        batch.kubernetes.io/controller-uid: 5722c258-70a7-406e-b641-97e0d75224c3
        batch.kubernetes.io/job-name: restore
        controller-uid: 5722c258-70a7-406e-b641-97e0d75224c3
        job-name: restore
    spec:
      containers:
      - image: restore:1
        imagePullPolicy: IfNotPresent
        name: main
        resources: {}
        terminationMessagePath: /dev/termination-log
        terminationMessagePolicy: File
      dnsPolicy: ClusterFirst
      restartPolicy: Never
      schedulerName: default-scheduler
      securityContext: {}
      terminationGracePeriodSeconds: 30
status: {}

apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    pysedna.io/deletion: Cascade b96dbe33-af64-42bb-9b1b-5a658fc7803b
  creationTimestamp: '2027-01-05T04:52:27Z'
  deletionGracePeriodSeconds: 0
  deletionTimestamp: '2027-01-05T04:52:27Z'
  finalizers:
  - pysedna.io/test.app.example.com
  generation: 2
  managedFields:
  - apiVersion: example.com/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          .: {}
          f:pysedna.io/deletion: {}
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
      f:spec:
        .: {}
        f:backup: {}
        f:role: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-05T04:52:27Z'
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
    time: '2027-01-05T04:52:27Z'
  name: a
  namespace: deletion
  resourceVersion: '246'
  uid: b96dbe33-af64-42bb-9b1b-5a658fc7803b
spec:
  backup: dump:1
  role: deletion
status:
  conditions:
  - lastTransitionTime: '2027-01-05T04:52:27Z'
    message: 'Job deletion/backup is not ready: it has not completed yet'
    observedGeneration: 2
    reason: ChildNotReady
    status: 'False'
    type: Ready
  observedGeneration: 2
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 57f8fa3a60161f779e91d34922057586
    pysedna.io/owner: deletion/a
    pysedna.io/owner-uid: b96dbe33-af64-42bb-9b1b-5a658fc7803b
    pysedna.io/part-digests: 4a443692 a316832c 155bdd53 87d2fae0 d1496b87 63933f1b dc1cec41 2b289485 2bda39c1
    pysedna.io/written-for: ClusterRole.rbac.authorization.k8s.io deletion
  creationTimestamp: '2027-01-05T04:52:27Z'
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
    time: '2027-01-05T04:52:27Z'
  name: deletion
  resourceVersion: '241'
  uid: 8b5d3584-ff34-47d7-b929-1b606c9da969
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
    pysedna.io/created-by-finalize: b96dbe33-af64-42bb-9b1b-5a658fc7803b
    pysedna.io/digest: c05a60858125cba596640165080390ee
    pysedna.io/owner: deletion/a
    pysedna.io/owner-uid: b96dbe33-af64-42bb-9b1b-5a658fc7803b
    pysedna.io/part-digests: 66d4d9cc a3db3852 d468837c a195e758 49b605a1 8be1b51c 347900bc 36263afd b8e467f8
    pysedna.io/ttl-seconds-after-finished: '3600'
    pysedna.io/written-for: Job.batch deletion/backup
  creationTimestamp: '2027-01-05T04:52:27Z'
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
          f:pysedna.io/created-by-finalize: {}
          f:pysedna.io/digest: {}
          f:pysedna.io/owner: {}
          f:pysedna.io/owner-uid: {}
          f:pysedna.io/part-digests: {}
          f:pysedna.io/ttl-seconds-after-finished: {}
          f:pysedna.io/written-for: {}
        f:labels:
          f:pysedna.io/controller: {}
        f:ownerReferences:
          k:{"uid":"b96dbe33-af64-42bb-9b1b-5a658fc7803b"}: {}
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
    time: '2027-01-05T04:52:27Z'
  name: backup
  namespace: deletion
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: b96dbe33-af64-42bb-9b1b-5a658fc7803b
  resourceVersion: '245'
  uid: 68d0d973-dc77-43f3-9d6e-19c5479d06d9
spec:
  backoffLimit: 6
  completionMode: NonIndexed
  completions: 1
  manualSelector: false
  parallelism: 1
  podReplacementPolicy: TerminatingOrFailed
  selector:
    matchLabels:
      batch.kubernetes.io/controller-uid: 68d0d973-dc77-43f3-9d6e-19c5479d06d9
  suspend: false
  template:
    metadata:
      labels:
        batch.kubernetes.io/controller-uid: 68d0d973-dc77-43f3-9d6e-19c5479d06d9
        batch.kubernetes.io/job-name: backup
        controller-uid: 68d0d973-dc77-43f3-9d6e-19c5479d06d9
        job-name: backup
    spec:
      containers:
      - image: dump:1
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

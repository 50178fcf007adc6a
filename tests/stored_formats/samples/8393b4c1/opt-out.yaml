apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    cleanup.pysedna.io/test.app.example.com: eef117d9-80d2-47fc-aae8-1e65f5a13e79/233
  creationTimestamp: '2027-01-05T04:52:26Z'
  finalizers:
  - pysedna.io/test.app.example.com
  generation: 1
  labels:
    'off': 'true'
  managedFields:
  - apiVersion: example.com/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          .: {}
          f:cleanup.pysedna.io/test.app.example.com: {}
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
        f:labels:
          .: {}
          f:off: {}
      f:spec:
        .: {}
        f:backup: {}
        f:role: {}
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
  namespace: opt-out
  resourceVersion: '236'
  uid: eef117d9-80d2-47fc-aae8-1e65f5a13e79
spec:
  backup: dump:1
  role: opt-out
status:
  conditions:
  - lastTransitionTime: '2027-01-05T04:52:26Z'
    message: 'Job opt-out/backup is not ready: it has not completed yet'
    observedGeneration: 1
    reason: ChildNotReady
    status: 'False'
    type: Ready
  observedGeneration: 1
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 57f8fa3a60161f779e91d34922057586
    pysedna.io/owner: opt-out/a
    pysedna.io/owner-uid: eef117d9-80d2-47fc-aae8-1e65f5a13e79
    pysedna.io/part-digests: 4a443692 a316832c 155bdd53 87d2fae0 d1496b87 63933f1b dc1cec41 2b289485 2bda39c1
    pysedna.io/written-for: ClusterRole.rbac.authorization.k8s.io opt-out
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
  name: opt-out
  resourceVersion: '231'
  uid: fe5016bb-f4b2-4efd-8559-d39b8f1b7b75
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
    pysedna.io/created-by-finalize: eef117d9-80d2-47fc-aae8-1e65f5a13e79/233
    pysedna.io/digest: c05a60858125cba596640165080390ee
    pysedna.io/owner: opt-out/a
    pysedna.io/owner-uid: eef117d9-80d2-47fc-aae8-1e65f5a13e79
    pysedna.io/part-digests: 66d4d9cc a3db3852 d468837c a195e758 49b605a1 8be1b51c 347900bc 36263afd b8e467f8
    pysedna.io/ttl-seconds-after-finished: '3600'
    pysedna.io/written-for: Job.batch opt-out/backup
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
          k:{"uid":"eef117d9-80d2-47fc-aae8-1e65f5a13e79"}: {}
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
  name: backup
  namespace: opt-out
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: eef117d9-80d2-47fc-aae8-1e65f5a13e79
  resourceVersion: '235'
  uid: 4e05d2db-1e3e-4c5a-b092-054d7ddcd1dc
spec:
  backoffLimit: 6
  completionMode: NonIndexed
  completions: 1
  manualSelector: false
  parallelism: 1
  podReplacementPolicy: TerminatingOrFailed
  selector:
    matchLabels:
      batch.kubernetes.io/controller-uid: 4e05d2db-1e3e-4c5a-b092-054d7ddcd1dc
  suspend: false
  template:
    metadata:
      labels:
        batch.kubernetes.io/controller-uid: 4e05d2db-1e3e-4c5a-b092-054d7ddcd1dc
        batch.kubernetes.io/job-name: backup
        controller-uid: 4e05d2db-1e3e-4c5a-b092-054d7ddcd1dc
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

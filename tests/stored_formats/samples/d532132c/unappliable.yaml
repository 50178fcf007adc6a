apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    secrets.pysedna.io/test.app.example.com: unappliable/login=4829031f-2596-415b-9ee7-e019a6a0cf84
  creationTimestamp: '2027-01-06T06:12:10Z'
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
        f:web:
          .: {}
          f:env: {}
          f:image: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-06T06:12:10Z'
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
    time: '2027-01-06T06:12:11Z'
  name: a
  namespace: unappliable
  resourceVersion: '208'
  uid: e8c9dff0-e36c-401e-94c3-84d347f6faa5
spec:
  web:
    env:
    - name: P
      value: /a
    - name: P
      value: $(P):/b
    image: web:1
status:
  conditions:
  - lastTransitionTime: '2027-01-06T06:12:11Z'
    message: 'Deployment unappliable/web is not ready: 0 of 1 replicas are created'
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
    pysedna.io/digest: 9c1dd9d3e8ae6e669f615e0ff89ca1e3
    pysedna.io/owner: unappliable/a
    pysedna.io/owner-uid: e8c9dff0-e36c-401e-94c3-84d347f6faa5
    pysedna.io/part-digests: 61c4f92b a40d4b25 7f68e455 bc22f578 6af2c2a8 c6f26f7a
      345986e6 2a9fa79c dd46529f 2188baf2 efc7b358 6cfc40c0 62abd42d d62d8a98 b8e467f8
      10a8775b
    pysedna.io/unappliable-digest: 9c1dd9d3e8ae6e669f615e0ff89ca1e3
    pysedna.io/written-for: Deployment.apps unappliable/web
  creationTimestamp: '2027-01-06T06:12:10Z'
  generation: 1
  labels:
    pysedna.io/controller: test.app.example.com
  managedFields:
  - apiVersion: apps/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:annotations:
          .: {}
          f:pysedna.io/controller: {}
          f:pysedna.io/digest: {}
          f:pysedna.io/owner: {}
          f:pysedna.io/owner-uid: {}
          f:pysedna.io/part-digests: {}
          f:pysedna.io/unappliable-digest: {}
          f:pysedna.io/written-for: {}
        f:labels:
          .: {}
          f:pysedna.io/controller: {}
        f:ownerReferences:
          .: {}
          k:{"uid":"e8c9dff0-e36c-401e-94c3-84d347f6faa5"}: {}
      f:spec:
        f:progressDeadlineSeconds: {}
        f:replicas: {}
        f:revisionHistoryLimit: {}
        f:selector: {}
        f:strategy:
          f:rollingUpdate:
            .: {}
            f:maxSurge: {}
            f:maxUnavailable: {}
          f:type: {}
        f:template:
          f:metadata:
            f:labels:
              .: {}
              f:app: {}
          f:spec:
            f:containers:
              k:{"name":"main"}:
                .: {}
                f:env:
                  .: {}
                  k:{"name":"P"}: {}
                f:image: {}
                f:imagePullPolicy: {}
                f:name: {}
                f:resources: {}
                f:terminationMessagePath: {}
                f:terminationMessagePolicy: {}
            f:dnsPolicy: {}
            f:restartPolicy: {}
            f:schedulerName: {}
            f:securityContext: {}
            f:terminationGracePeriodSeconds: {}
    manager: test.app.example.com
    operation: Update
    time: '2027-01-06T06:12:10Z'
  name: web
  namespace: unappliable
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: e8c9dff0-e36c-401e-94c3-84d347f6faa5
  resourceVersion: '206'
  uid: d93920b6-b3ba-4f79-8fe2-f2dfb710d9d1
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
      - env:
        - name: P
          value: /a
        - name: P
          value: $(P):/b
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
  password: ZWI0NDAzM2E=
kind: Secret
metadata:
  annotations:
    pysedna.io/controller: test.app.example.com
    pysedna.io/digest: 51e190a3303532fd970c38c9baa254ac
    pysedna.io/owner: unappliable/a
    pysedna.io/owner-uid: e8c9dff0-e36c-401e-94c3-84d347f6faa5
    pysedna.io/part-digests: ''
    pysedna.io/written-for: Secret unappliable/login
  creationTimestamp: '2027-01-06T06:12:10Z'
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
          k:{"uid":"e8c9dff0-e36c-401e-94c3-84d347f6faa5"}: {}
    manager: test.app.example.com
    operation: Apply
    time: '2027-01-06T06:12:10Z'
  name: login
  namespace: unappliable
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: true
    controller: true
    kind: App
    name: a
    uid: e8c9dff0-e36c-401e-94c3-84d347f6faa5
  resourceVersion: '205'
  uid: 4829031f-2596-415b-9ee7-e019a6a0cf84
type: Opaque

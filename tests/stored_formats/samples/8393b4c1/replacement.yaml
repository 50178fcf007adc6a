apiVersion: example.com/v1
kind: App
metadata:
  annotations:
    replacing.pysedna.io/test.app.example.com: replacement/db
  creationTimestamp: '2027-01-05T04:52:27Z'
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
          f:replacing.pysedna.io/test.app.example.com: {}
        f:finalizers:
          .: {}
          v:"pysedna.io/test.app.example.com": {}
      f:spec:
        .: {}
        f:database:
          .: {}
          f:persistentVolumeClaimRetentionPolicy:
            .: {}
            f:whenDeleted: {}
          f:podManagementPolicy: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-05T04:52:33Z'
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
    time: '2027-01-05T04:52:33Z'
  name: a
  namespace: replacement
  resourceVersion: '271'
  uid: 3060650a-8f45-493d-8bf3-ec0a01af5d2b
spec:
  database:
    persistentVolumeClaimRetentionPolicy:
      whenDeleted: Retain
    podManagementPolicy: Parallel
status:
  conditions:
  - lastTransitionTime: '2027-01-05T04:52:29Z'
    message: 'StatefulSet replacement/db is not ready: it is being deleted'
    observedGeneration: 2
    reason: ChildNotReady
    status: 'False'
    type: Ready
  observedGeneration: 2
---
apiVersion: apps/v1
data:
  saved: W3siYXBpVmVyc2lvbiI6ImFwcHMvdjEiLCJraW5kIjoiU3RhdGVmdWxTZXQiLCJtZXRhZGF0YSI6eyJuYW1lIjoiZGIiLCJuYW1lc3BhY2UiOiJyZXBsYWNlbWVudCIsInVpZCI6IjljYmY4ZjBhLWZiMzgtNGMxYy04OTYzLTg4ODYyNDQ5MzlhZiIsInJlc291cmNlVmVyc2lvbiI6IjI2MiIsImdlbmVyYXRpb24iOjIsImNyZWF0aW9uVGltZXN0YW1wIjoiMjAyNy0wMS0wNVQwNDo1MjoyOVoiLCJsYWJlbHMiOnsicHlzZWRuYS5pby9jb250cm9sbGVyIjoidGVzdC5hcHAuZXhhbXBsZS5jb20ifSwiYW5ub3RhdGlvbnMiOnsicHlzZWRuYS5pby9jb250cm9sbGVyIjoidGVzdC5hcHAuZXhhbXBsZS5jb20iLCJweXNlZG5hLmlvL2RpZ2VzdCI6IjlmYmUxOTE5MGE3ZDFhNDU4ZDdlMmJkZTQ4N2ZiMWI4IiwicHlzZWRuYS5pby9vd25lciI6InJlcGxhY2VtZW50L2EiLCJweXNlZG5hLmlvL293bmVyLXVpZCI6IjMwNjA2NTBhLThmNDUtNDkzZC04YmYzLWVjMGEwMWFmNWQyYiIsInB5c2VkbmEuaW8vcGFydC1kaWdlc3RzIjoiYjYwZGViNGIgMDM2M2EyNzYgMDUxMjViNzkgNjZmN2M3NmEgMzE5ODgyYWMgMWUwNTc4OWIgYjAwODVlNGEgZmQ4M2YwMTEgNTc5ZTZlMDMgMjE0ZjFlZTMgNTM4MGNlMzMgOWE3ZDA1ZmEgNWU1Yzc3MTUgNGEwZTBlNzkgMTlhNzdjYjcgYzk1ZTRhYmEgNWI4MmQwMzcgNzU4ODkyN2MgYmU5NWJkMDcgNjQzOWNkNGIgZmFiNTRmZTkgYTVmNDRkZGYgYjhlNDY3ZjggY2ZkNjJjODMgN2FiOTEzN2QgZTBlMjQ2NjAiLCJweXNlZG5hLmlvL3dyaXR0ZW4tZm9yIjoiU3RhdGVmdWxTZXQuYXBwcyByZXBsYWNlbWVudC9kYiJ9LCJvd25lclJlZmVyZW5jZXMiOlt7ImFwaVZlcnNpb24iOiJleGFtcGxlLmNvbS92MSIsImtpbmQiOiJBcHAiLCJuYW1lIjoiYSIsInVpZCI6IjMwNjA2NTBhLThmNDUtNDkzZC04YmYzLWVjMGEwMWFmNWQyYiIsImNvbnRyb2xsZXIiOnRydWUsImJsb2NrT3duZXJEZWxldGlvbiI6dHJ1ZX1dLCJtYW5hZ2VkRmllbGRzIjpbeyJtYW5hZ2VyIjoidGVzdC5hcHAuZXhhbXBsZS5jb20iLCJvcGVyYXRpb24iOiJBcHBseSIsImFwaVZlcnNpb24iOiJhcHBzL3YxIiwidGltZSI6IjIwMjctMDEtMDVUMDQ6NTI6MjlaIiwiZmllbGRzVHlwZSI6IkZpZWxkc1YxIiwiZmllbGRzVjEiOnsiZjptZXRhZGF0YSI6eyJmOmFubm90YXRpb25zIjp7ImY6cHlzZWRuYS5pby9jb250cm9sbGVyIjp7fSwiZjpweXNlZG5hLmlvL2RpZ2VzdCI6e30sImY6cHlzZWRuYS5pby9vd25lciI6e30sImY6cHlzZWRuYS5pby9vd25lci11aWQiOnt9LCJmOnB5c2VkbmEuaW8vcGFydC1kaWdlc3RzIjp7fSwiZjpweXNlZG5hLmlvL3dyaXR0ZW4tZm9yIjp7fX0sImY6bGFiZWxzIjp7ImY6cHlzZWRuYS5pby9jb250cm9sbGVyIjp7fX0sImY6b3duZXJSZWZlcmVuY2VzIjp7Ims6e1widWlkXCI6XCIzMDYwNjUwYS04ZjQ1LTQ5M2QtOGJmMy1lYzBhMDFhZjVkMmJcIn0iOnt9fX0sImY6c3BlYyI6eyJmOnBlcnNpc3RlbnRWb2x1bWVDbGFpbVJldGVudGlvblBvbGljeSI6eyJmOndoZW5EZWxldGVkIjp7fX0sImY6c2VsZWN0b3IiOnt9LCJmOnRlbXBsYXRlIjp7ImY6bWV0YWRhdGEiOnsiZjpsYWJlbHMiOnsiZjphcHAiOnt9fX0sImY6c3BlYyI6eyJmOmNvbnRhaW5lcnMiOnsiazp7XCJuYW1lXCI6XCJtYWluXCJ9Ijp7Ii4iOnt9LCJmOmltYWdlIjp7fSwiZjpuYW1lIjp7fX19fX0sImY6dm9sdW1lQ2xhaW1UZW1wbGF0ZXMiOnt9fX19LHsibWFuYWdlciI6Imt1YmUtY29udHJvbGxlci1tYW5hZ2VyIiwib3BlcmF0aW9uIjoiVXBkYXRlIiwiYXBpVmVyc2lvbiI6ImFwcHMvdjEiLCJ0aW1lIjoiMjAyNy0wMS0wNVQwNDo1MjozMVoiLCJmaWVsZHNUeXBlIjoiRmllbGRzVjEiLCJmaWVsZHNWMSI6eyJmOnN0YXR1cyI6eyJmOmNvbGxpc2lvbkNvdW50Ijp7fSwiZjpjdXJyZW50UmVwbGljYXMiOnt9LCJmOmN1cnJlbnRSZXZpc2lvbiI6e30sImY6b2JzZXJ2ZWRHZW5lcmF0aW9uIjp7fSwiZjpyZXBsaWNhcyI6e30sImY6dXBkYXRlUmV2aXNpb24iOnt9fX0sInN1YnJlc291cmNlIjoic3RhdHVzIn0seyJtYW5hZ2VyIjoia3ViZWN0bCIsIm9wZXJhdGlvbiI6IlVwZGF0ZSIsImFwaVZlcnNpb24iOiJhcHBzL3YxIiwidGltZSI6IjIwMjctMDEtMDVUMDQ6NTI6MzFaIiwiZmllbGRzVHlwZSI6IkZpZWxkc1YxIiwiZmllbGRzVjEiOnsiZjpzcGVjIjp7ImY6cmVwbGljYXMiOnt9LCJmOnRlbXBsYXRlIjp7ImY6bWV0YWRhdGEiOnsiZjphbm5vdGF0aW9ucyI6eyIuIjp7fSwiZjprdWJlY3RsLmt1YmVybmV0ZXMuaW8vcmVzdGFydGVkQXQiOnt9fX19fX19XX0sInNwZWMiOnsicmVwbGljYXMiOjIsInNlbGVjdG9yIjp7Im1hdGNoTGFiZWxzIjp7ImFwcCI6ImRiIn19LCJ0ZW1wbGF0ZSI6eyJtZXRhZGF0YSI6eyJsYWJlbHMiOnsiYXBwIjoiZGIifSwiYW5ub3RhdGlvbnMiOnsia3ViZWN0bC5rdWJlcm5ldGVzLmlvL3Jlc3RhcnRlZEF0IjoiMjAyNy0wMS0wNVQwMDowMDowMFoifX0sInNwZWMiOnsiY29udGFpbmVycyI6W3sibmFtZSI6Im1haW4iLCJpbWFnZSI6ImRiOjEiLCJyZXNvdXJjZXMiOnt9LCJ0ZXJtaW5hdGlvbk1lc3NhZ2VQYXRoIjoiL2Rldi90ZXJtaW5hdGlvbi1sb2ciLCJ0ZXJtaW5hdGlvbk1lc3NhZ2VQb2xpY3kiOiJGaWxlIiwiaW1hZ2VQdWxsUG9saWN5IjoiSWZOb3RQcmVzZW50In1dLCJyZXN0YXJ0UG9saWN5IjoiQWx3YXlzIiwidGVybWluYXRpb25HcmFjZVBlcmlvZFNlY29uZHMiOjMwLCJkbnNQb2xpY3kiOiJDbHVzdGVyRmlyc3QiLCJzZWN1cml0eUNvbnRleHQiOnt9LCJzY2hlZHVsZXJOYW1lIjoiZGVmYXVsdC1zY2hlZHVsZXIifX0sInZvbHVtZUNsYWltVGVtcGxhdGVzIjpbeyJraW5kIjoiUGVyc2lzdGVudFZvbHVtZUNsYWltIiwiYXBpVmVyc2lvbiI6InYxIiwibWV0YWRhdGEiOnsibmFtZSI6ImRhdGEifSwic3BlYyI6eyJhY2Nlc3NNb2RlcyI6WyJSZWFkV3JpdGVPbmNlIl0sInJlc291cmNlcyI6eyJyZXF1ZXN0cyI6eyJzdG9yYWdlIjoiMUdpIn19LCJ2b2x1bWVNb2RlIjoiRmlsZXN5c3RlbSJ9LCJzdGF0dXMiOnsicGhhc2UiOiJQZW5kaW5nIn19XSwic2VydmljZU5hbWUiOiIiLCJwb2RNYW5hZ2VtZW50UG9saWN5IjoiT3JkZXJlZFJlYWR5IiwidXBkYXRlU3RyYXRlZ3kiOnsidHlwZSI6IlJvbGxpbmdVcGRhdGUiLCJyb2xsaW5nVXBkYXRlIjp7InBhcnRpdGlvbiI6MH19LCJyZXZpc2lvbkhpc3RvcnlMaW1pdCI6MTAsInBlcnNpc3RlbnRWb2x1bWVDbGFpbVJldGVudGlvblBvbGljeSI6eyJ3aGVuRGVsZXRlZCI6IlJldGFpbiIsIndoZW5TY2FsZWQiOiJSZXRhaW4ifX0sInN0YXR1cyI6bnVsbH0seyJhcGlWZXJzaW9uIjoiYXBwcy92MSIsImtpbmQiOiJTdGF0ZWZ1bFNldCIsIm1ldGFkYXRhIjp7Im5hbWUiOiJkYiIsIm5hbWVzcGFjZSI6InJlcGxhY2VtZW50IiwibGFiZWxzIjp7InB5c2VkbmEuaW8vY29udHJvbGxlciI6InRlc3QuYXBwLmV4YW1wbGUuY29tIn0sImFubm90YXRpb25zIjp7InB5c2VkbmEuaW8vY29udHJvbGxlciI6InRlc3QuYXBwLmV4YW1wbGUuY29tIiwicHlzZWRuYS5pby9vd25lciI6InJlcGxhY2VtZW50L2EiLCJweXNlZG5hLmlvL293bmVyLXVpZCI6IjMwNjA2NTBhLThmNDUtNDkzZC04YmYzLWVjMGEwMWFmNWQyYiIsInB5c2VkbmEuaW8vd3JpdHRlbi1mb3IiOiJTdGF0ZWZ1bFNldC5hcHBzIHJlcGxhY2VtZW50L2RiIiwicHlzZWRuYS5pby9kaWdlc3QiOiIxMjUyNTJjNTdmOWMyOGU0NTQwZDU0ZjRiNzU5NGIzMSIsInB5c2VkbmEuaW8vcGFydC1kaWdlc3RzIjoiZmQwZDI0NjUgYWQxNmIyYTEgMDUxMjViNzkgMjBjNTlmZTMgNjZmN2M3NmEgMzE5ODgyYWMgMWUwNTc4OWIgYjAwODVlNGEgZmQ4M2YwMTEgNTc5ZTZlMDMgMjE0ZjFlZTMgNTM4MGNlMzMgOWE3ZDA1ZmEgNWU1Yzc3MTUgNGEwZTBlNzkgMTlhNzdjYjcgYzk1ZTRhYmEgNWI4MmQwMzcgNzU4ODkyN2MgYmU5NWJkMDcgNjQzOWNkNGIgZmFiNTRmZTkgYTVmNDRkZGYgYjhlNDY3ZjggY2ZkNjJjODMgN2FiOTEzN2QgZTBlMjQ2NjAifSwib3duZXJSZWZlcmVuY2VzIjpbeyJhcGlWZXJzaW9uIjoiZXhhbXBsZS5jb20vdjEiLCJraW5kIjoiQXBwIiwibmFtZSI6ImEiLCJ1aWQiOiIzMDYwNjUwYS04ZjQ1LTQ5M2QtOGJmMy1lYzBhMDFhZjVkMmIiLCJjb250cm9sbGVyIjp0cnVlLCJibG9ja093bmVyRGVsZXRpb24iOnRydWV9XX0sInNwZWMiOnsic2VsZWN0b3IiOnsibWF0Y2hMYWJlbHMiOnsiYXBwIjoiZGIifX0sInRlbXBsYXRlIjp7Im1ldGFkYXRhIjp7ImxhYmVscyI6eyJhcHAiOiJkYiJ9LCJhbm5vdGF0aW9ucyI6eyJrdWJlY3RsLmt1YmVybmV0ZXMuaW8vcmVzdGFydGVkQXQiOiIyMDI3LTAxLTA1VDAwOjAwOjAwWiJ9fSwic3BlYyI6eyJjb250YWluZXJzIjpbeyJuYW1lIjoibWFpbiIsImltYWdlIjoiZGI6MSIsInJlc291cmNlcyI6e30sInRlcm1pbmF0aW9uTWVzc2FnZVBvbGljeSI6IkZpbGUiLCJpbWFnZVB1bGxQb2xpY3kiOiJJZk5vdFByZXNlbnQiLCJ0ZXJtaW5hdGlvbk1lc3NhZ2VQYXRoIjoiL2Rldi90ZXJtaW5hdGlvbi1sb2cifV0sImRuc1BvbGljeSI6IkNsdXN0ZXJGaXJzdCIsInRlcm1pbmF0aW9uR3JhY2VQZXJpb2RTZWNvbmRzIjozMCwic2NoZWR1bGVyTmFtZSI6ImRlZmF1bHQtc2NoZWR1bGVyIiwic2VjdXJpdHlDb250ZXh0Ijp7fSwicmVzdGFydFBvbGljeSI6IkFsd2F5cyJ9fSwidm9sdW1lQ2xhaW1UZW1wbGF0ZXMiOlt7Im1ldGFkYXRhIjp7Im5hbWUiOiJkYXRhIn0sInNwZWMiOnsiYWNjZXNzTW9kZXMiOlsiUmVhZFdyaXRlT25jZSJdLCJyZXNvdXJjZXMiOnsicmVxdWVzdHMiOnsic3RvcmFnZSI6IjFHaSJ9fX19XSwicGVyc2lzdGVudFZvbHVtZUNsYWltUmV0ZW50aW9uUG9saWN5Ijp7IndoZW5EZWxldGVkIjoiUmV0YWluIiwid2hlblNjYWxlZCI6IlJldGFpbiJ9LCJwb2RNYW5hZ2VtZW50UG9saWN5IjoiUGFyYWxsZWwiLCJ1cGRhdGVTdHJhdGVneSI6eyJ0eXBlIjoiUm9sbGluZ1VwZGF0ZSIsInJvbGxpbmdVcGRhdGUiOnsicGFydGl0aW9uIjowfX0sInNlcnZpY2VOYW1lIjoiIiwicmV2aXNpb25IaXN0b3J5TGltaXQiOjEwLCJyZXBsaWNhcyI6Mn19LHsic2VsZWN0b3IiOnsibWF0Y2hMYWJlbHMiOnsiYXBwIjoiZGIifX0sInRlbXBsYXRlIjp7Im1ldGFkYXRhIjp7ImxhYmVscyI6eyJhcHAiOiJkYiJ9fSwic3BlYyI6eyJjb250YWluZXJzIjpbeyJuYW1lIjoibWFpbiIsImltYWdlIjoiZGI6MSJ9XX19LCJ2b2x1bWVDbGFpbVRlbXBsYXRlcyI6W3sibWV0YWRhdGEiOnsibmFtZSI6ImRhdGEifSwic3BlYyI6eyJhY2Nlc3NNb2RlcyI6WyJSZWFkV3JpdGVPbmNlIl0sInJlc291cmNlcyI6eyJyZXF1ZXN0cyI6eyJzdG9yYWdlIjoiMUdpIn19fX1dLCJwZXJzaXN0ZW50Vm9sdW1lQ2xhaW1SZXRlbnRpb25Qb2xpY3kiOnsid2hlbkRlbGV0ZWQiOiJSZXRhaW4ifSwicG9kTWFuYWdlbWVudFBvbGljeSI6IlBhcmFsbGVsIn0sIjllM2M4NjE1M2RlMDQ1NzciXQ==
kind: ControllerRevision
metadata:
  creationTimestamp: '2027-01-05T04:52:33Z'
  managedFields:
  - apiVersion: apps/v1
    fieldsType: FieldsV1
    fieldsV1:
      f:data: {}
      f:metadata:
        f:ownerReferences:
          .: {}
          k:{"uid":"3060650a-8f45-493d-8bf3-ec0a01af5d2b"}: {}
      f:revision: {}
    manager: test.app.example.com
    operation: Update
    time: '2027-01-05T04:52:33Z'
  name: db.predecessor
  namespace: replacement
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: false
    controller: true
    kind: App
    name: a
    uid: 3060650a-8f45-493d-8bf3-ec0a01af5d2b
  resourceVersion: '265'
  uid: 517a54e2-c318-4553-9540-9132fd5141b4
revision: 2
---
apiVersion: v1
kind: Pod
metadata:
  creationTimestamp: '2027-01-05T04:52:29Z'
  generateName: db-
  generation: 1
  labels:
    app: db
    apps.kubernetes.io/pod-index: '0'
    controller-revision-hash: db-6bd9546c99
    pysedna.io/held-for: db
    statefulset.kubernetes.io/pod-name: db-0
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:generateName: {}
        f:labels:
          .: {}
          f:app: {}
          f:apps.kubernetes.io/pod-index: {}
          f:controller-revision-hash: {}
          f:statefulset.kubernetes.io/pod-name: {}
        f:ownerReferences: {}
      f:spec:
        f:containers:
          k:{"name":"main"}:
            .: {}
            f:image: {}
            f:imagePullPolicy: {}
            f:name: {}
            f:resources: {}
            f:terminationMessagePath: {}
            f:terminationMessagePolicy: {}
        f:dnsPolicy: {}
        f:enableServiceLinks: {}
        f:hostname: {}
        f:restartPolicy: {}
        f:schedulerName: {}
        f:securityContext: {}
        f:terminationGracePeriodSeconds: {}
        f:volumes:
          .: {}
          k:{"name":"data"}:
            .: {}
            f:name: {}
            f:persistentVolumeClaim:
              .: {}
              f:claimName: {}
    manager: kube-controller-manager
    operation: Update
    time: '2027-01-05T04:52:29Z'
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          f:pysedna.io/held-for: {}
        f:ownerReferences:
          k:{"uid":"3060650a-8f45-493d-8bf3-ec0a01af5d2b"}: {}
    manager: test.app.example.com
    operation: Update
    time: '2027-01-05T04:52:33Z'
  name: db-0
  namespace: replacement
  ownerReferences:
  - apiVersion: example.com/v1
    blockOwnerDeletion: false
    controller: false
    kind: App
    name: a
    uid: 3060650a-8f45-493d-8bf3-ec0a01af5d2b
  resourceVersion: '272'
  uid: b3718d5b-217d-4366-8b74-c8a7d2356473
spec:
  containers:
  - image: db:1
    imagePullPolicy: IfNotPresent
    name: main
    resources: {}
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
  dnsPolicy: ClusterFirst
  enableServiceLinks: true
  hostname: db-0
  preemptionPolicy: PreemptLowerPriority
  priority: 0
  restartPolicy: Always
  schedulerName: default-scheduler
  securityContext: {}
  terminationGracePeriodSeconds: 30
  tolerations:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
    tolerationSeconds: 300
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
    tolerationSeconds: 300
  volumes:
  - name: data
    persistentVolumeClaim:
      claimName: data-db-0
status:
  phase: Pending
  qosClass: BestEffort

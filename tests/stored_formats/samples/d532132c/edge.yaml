apiVersion: v1
data:
  tls.crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJOVENCM0tBREFnRUNBaFJrTkV2M3QyVmh1SFNoY2h5S3J4RlIvRFczTnpBS0JnZ3Foa2pPUFFRREFqQWEKTVJnd0ZnWURWUVFEREE5d2VYTmxaRzVoTFcxaGJtRm5aWEl3SUJjTk56QXdNVEF4TURBd01EQXdXaGdQT1RrNQpPVEV5TXpFeU16VTVOVGxhTUJveEdEQVdCZ05WQkFNTUQzQjVjMlZrYm1FdGJXRnVZV2RsY2pCWk1CTUdCeXFHClNNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCUFJYWEM5eXNSTlhJdlBjNEU5M2ttV1YxL1FGa3ZnNUI2eU9PVmgKUWQ0bTVSY28yb2c2b2MxeHpncHpFaXA3YVZ3K0dMb3d2ZXovdFBvSXMxeEQzVjh3Q2dZSUtvWkl6ajBFQXdJRApTQUF3UlFJZ1ZSVDhmOWp1bFg5UTVrV0cvT2RPeGdpSjk2amZhZTF5eGl5VW8wQTMxcVlDSVFDRkh5VUhPbC9UCkJjUWJXd1A1UG1LMGEyTjlsRlBab1k5T1JFT29ERm5hMGc9PQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
  tls.key: LS0tLS1CRUdJTiBQUklWQVRFIEtFWS0tLS0tCk1JR0hBZ0VBTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEJHMHdhd0lCQVFRZ1ZRaDdXWUVRa2ZPcjZNL1IKbGxYeXYrMHJreTBsdnV4RCtCY2RBUW9QQnAraFJBTkNBQVFUMFYxd3ZjckVUVnlMejNPQlBkNUpsbGRmMEJaTAo0T1Flc2pqbFlVSGVKdVVYS05xSU9xSE5jYzRLY3hJcWUybGNQaGk2TUwzcy83VDZDTE5jUTkxZgotLS0tLUVORCBQUklWQVRFIEtFWS0tLS0tCg==
kind: Secret
metadata:
  creationTimestamp: '2027-01-06T06:12:16Z'
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:data:
        .: {}
        f:tls.crt: {}
        f:tls.key: {}
      f:type: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-06T06:12:16Z'
  name: tls
  namespace: edge
  resourceVersion: '248'
  uid: d2bababe-7bdb-4005-b725-7fd3af889709
type: kubernetes.io/tls
---
apiVersion: v1
data:
  tls.crt: '-----BEGIN CERTIFICATE-----

    MIIBNTCB3KADAgECAhRkNEv3t2VhuHShchyKrxFR/DW3NzAKBggqhkjOPQQDAjAa

    MRgwFgYDVQQDDA9weXNlZG5hLW1hbmFnZXIwIBcNNzAwMTAxMDAwMDAwWhgPOTk5

    OTEyMzEyMzU5NTlaMBoxGDAWBgNVBAMMD3B5c2VkbmEtbWFuYWdlcjBZMBMGByqG

    SM49AgEGCCqGSM49AwEHA0IABBPRXXC9ysRNXIvPc4E93kmWV1/QFkvg5B6yOOVh

    Qd4m5Rco2og6oc1xzgpzEip7aVw+GLowvez/tPoIs1xD3V8wCgYIKoZIzj0EAwID

    SAAwRQIgVRT8f9julX9Q5kWG/OdOxgiJ96jfae1yxiyUo0A31qYCIQCFHyUHOl/T

    BcQbWwP5PmK0a2N9lFPZoY9OREOoDFna0g==

    -----END CERTIFICATE-----

    '
kind: ConfigMap
metadata:
  creationTimestamp: '2027-01-06T06:12:16Z'
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:data:
        .: {}
        f:tls.crt: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-06T06:12:16Z'
  name: tls
  namespace: edge
  resourceVersion: '249'
  uid: ddcbc736-2788-4d51-8ded-3ad9badb6e64
---
apiVersion: v1
kind: Pod
metadata:
  creationTimestamp: '2027-01-06T06:12:16Z'
  generation: 1
  labels:
    sedna.io/serves-edge: 'true'
  managedFields:
  - apiVersion: v1
    fieldsType: FieldsV1
    fieldsV1:
      f:metadata:
        f:labels:
          .: {}
          f:sedna.io/serves-edge: {}
      f:spec:
        f:automountServiceAccountToken: {}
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
        f:restartPolicy: {}
        f:schedulerName: {}
        f:securityContext: {}
        f:terminationGracePeriodSeconds: {}
    manager: freeze.py (pysedna informers)
    operation: Update
    time: '2027-01-06T06:12:16Z'
  name: old
  namespace: edge
  resourceVersion: '251'
  uid: ddc9dc28-2f01-43f4-b3b8-8ebd8b690910
spec:
  automountServiceAccountToken: false
  containers:
  - image: manager:1
    imagePullPolicy: IfNotPresent
    name: main
    resources: {}
    terminationMessagePath: /dev/termination-log
    terminationMessagePolicy: File
  dnsPolicy: ClusterFirst
  enableServiceLinks: true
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
status:
  phase: Pending
  qosClass: BestEffort

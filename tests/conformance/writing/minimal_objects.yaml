# For each kind that an API server does not accept empty: the content of an object that affects nothing else.
APIService:
  metadata: {name: v1.absent.example.com}
  spec: {group: absent.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1}
CertificateSigningRequest:
  spec:
    signerName: example.com/absent
    usages: [client auth]
    request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTE1EOENBUUF3RERFS01BZ0dBMVVFQXd3QllUQXFNQVVHQXl0bGNBTWhBSGRFVEVxVVo0aC8vTWR0aGc0ZwpFU1lyMFBaYUJqNitxZjlIQ1lLeWxqOHdvQUF3QlFZREsyVndBMEVBbSsydnlnNHZJem9aN21TLzRDQ1czelpJCktTOVF4WENreFYwM0hXWjV2SHVZcjFhK25mdVZ1V1ptanN3YWFSRkxaSTFzaDRwT0RhOHU5dWwxL0cvTERRPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
ClusterRoleBinding: &binding
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: absent}
ClusterTrustBundle:
  spec:
    trustBundle: |
      -----BEGIN CERTIFICATE-----
      MIHuMIGhoAMCAQICFHKfaTDaIzlTd7qQanOs+yD0cRHbMAUGAytlcDAMMQowCAYD
      VQQDDAFhMCAXDTI3MDEwOTE3MjIzMVoYDzIxMjYxMjE2MTcyMjMxWjAMMQowCAYD
      VQQDDAFhMCowBQYDK2VwAyEAjC/qCw8hiDZZB7YbBYDLVjN+nDk3YQV8LNp3UMjP
      i2ajEzARMA8GA1UdEwEB/wQFMAMBAf8wBQYDK2VwA0EAsMrjaOMWik6eeFVY4TdP
      yCqMg8D8IYePsy9nT7sLjVXOeGfi1CS9iNmJtQzZDirmX4j0UjnglB6bHGnhc4QP
      BQ==
      -----END CERTIFICATE-----
ControllerRevision: {revision: 1, data: {}}
CronJob:
  spec:
    schedule: "@yearly"
    jobTemplate: &job
      spec:
        template:
          spec: {nodeName: nowhere, restartPolicy: Never, containers: [{name: a, image: a}]}
CSIDriver: {spec: {}}
CSINode: {spec: {drivers: []}}
CSIStorageCapacity: {storageClassName: absent}
CustomResourceDefinition:
  metadata: {name: things.policies.example.com}
  spec:
    group: policies.example.com
    scope: Namespaced
    names: {kind: Thing, plural: things}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
DaemonSet: &workload
  spec:
    selector: {matchLabels: {app: a}}
    template: &template
      metadata: {labels: {app: a}}
      spec: &pod {nodeName: nowhere, containers: [{name: a, image: a}]}
Deployment: *workload
DeviceClass: {spec: {}}
DeviceTaintRule:
  spec: {deviceSelector: {driver: absent.example.com}, taint: {key: a, effect: NoSchedule}}
EndpointSlice: {addressType: IPv4, endpoints: []}
FlowSchema:
  spec: {priorityLevelConfiguration: {name: global-default}}
HorizontalPodAutoscaler:
  spec: {maxReplicas: 1, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: absent}}
Ingress:
  spec: {defaultBackend: {service: {name: absent, port: {number: 80}}}}
IngressClass:
  spec: {controller: example.com/absent}
IPAddress:
  metadata: {name: 192.0.2.1}
  spec: {parentRef: {group: example.com, resource: things, name: absent}}
Job: *job
MutatingAdmissionPolicy:
  spec:
    matchConstraints: &nothing
      resourceRules: [{apiGroups: [absent.example.com], apiVersions: [v1], operations: [CREATE], resources: [things]}]
    reinvocationPolicy: Never
    mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/a'}]"}}]
MutatingAdmissionPolicyBinding:
  spec: {policyName: absent}
PersistentVolume:
  spec: {accessModes: [ReadWriteOnce], storageClassName: absent, capacity: {storage: 1Gi}, hostPath: {path: /absent}}
PersistentVolumeClaim:
  spec: {accessModes: [ReadWriteOnce], storageClassName: other, resources: {requests: {storage: 1Gi}}}
Pod: {spec: *pod}
PodCertificateRequest:
  spec:
    signerName: example.com/absent
    podName: a
    podUID: a
    serviceAccountName: a
    serviceAccountUID: a
    nodeName: nowhere
    nodeUID: a
    stubPKCS10Request: MIGLMD8CAQAwDDEKMAgGA1UEAwwBYTAqMAUGAytlcAMhAHdETEqUZ4h//Mdthg4gESYr0PZaBj6+qf9HCYKylj8woAAwBQYDK2VwA0EAm+2vyg4vIzoZ7mS/4CCW3zZIKS9QxXCkxV03HWZ5vHuYr1a+nfuVuWZmjswaaRFLZI1sh4pODa8u9ul1/G/LDQ==
PodTemplate: {template: *template}
PriorityLevelConfiguration:
  spec: {type: Limited, limited: {nominalConcurrencyShares: 1, limitResponse: {type: Reject}}}
ReplicaSet: *workload
ReplicationController:
  spec: {replicas: 0, template: *template}
ResourceClaim: {spec: {}}
ResourceClaimTemplate: {spec: {spec: {}}}
ResourceSlice:
  spec: {driver: absent.example.com, nodeName: nowhere, pool: {name: a, generation: 1, resourceSliceCount: 1}}
RoleBinding: *binding
RuntimeClass: {handler: absent}
Service: {spec: {clusterIP: None}}
ServiceCIDR: {spec: {cidrs: [192.0.2.252/30]}}
StatefulSet: *workload
StorageClass: {provisioner: example.com/absent}
StorageVersionMigration:
  spec: {resource: {group: absent.example.com, resource: things}}
ValidatingAdmissionPolicy:
  spec: {matchConstraints: *nothing, validations: [{expression: "true"}]}
ValidatingAdmissionPolicyBinding:
  spec: {policyName: absent, validationActions: [Deny]}
VolumeAttachment:
  spec: {attacher: absent.example.com, nodeName: nowhere, source: {persistentVolumeName: absent}}
VolumeAttributesClass: {driverName: absent.example.com, parameters: {a: b}}

# A small valid object of each built-in kind that the embedded cluster only stores. Its status is written separately.
v1 Endpoints: {subsets: [{addresses: [{ip: 10.0.0.1}], ports: [{port: 80}]}]}
v1 LimitRange: {spec: {limits: [{type: Pod, max: {cpu: "1"}}]}}
v1 PersistentVolume:
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, hostPath: {path: /data}}
  status: {message: checked}
v1 PersistentVolumeClaim:
  spec: &claim {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  status: {phase: Bound}
v1 PodTemplate:
  template: &template
    metadata: {labels: {app: a}}
    spec: {containers: [{name: main, image: "a:1", ports: [{containerPort: 80}], env: [{name: A, value: a}]}]}
v1 ReplicationController: {spec: {template: *template}, status: {replicas: 1}}
v1 ResourceQuota: {spec: {hard: {pods: "5"}}, status: {used: {pods: "1"}}}
admissionregistration.k8s.io/v1 MutatingAdmissionPolicy:
  spec:
    matchConstraints: &constraints
      resourceRules: [{apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [parts]}]
    reinvocationPolicy: Never
    mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}]
admissionregistration.k8s.io/v1 MutatingAdmissionPolicyBinding: {spec: {policyName: a}}
admissionregistration.k8s.io/v1 ValidatingAdmissionPolicy:
  spec: {matchConstraints: *constraints, validations: [{expression: "true"}]}
  status: {observedGeneration: 1}
admissionregistration.k8s.io/v1 ValidatingAdmissionPolicyBinding: {spec: {policyName: a, validationActions: [Deny]}}
apps/v1 ControllerRevision: {revision: 1, data: {a: b}}
apps/v1 DaemonSet: {spec: {selector: &selector {matchLabels: {app: a}}, template: *template}, status: {numberReady: 1}}
apps/v1 StatefulSet:
  spec: {selector: *selector, template: *template, volumeClaimTemplates: [{metadata: {name: data}, spec: *claim}]}
  status: {replicas: 1}
autoscaling/v2 HorizontalPodAutoscaler:
  spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: a}}
  status: {desiredReplicas: 1}
batch/v1 CronJob:
  spec:
    schedule: "0 0 * * *"
    jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: a}]}}}}
  status: {lastScheduleTime: "2025-01-01T00:00:00Z"}
discovery.k8s.io/v1 EndpointSlice: {addressType: IPv4, endpoints: [{addresses: [10.0.0.1]}], ports: [{port: 80}]}
events.k8s.io/v1 Event:
  eventTime: "2025-01-01T00:00:00.000000Z"
  type: Normal
  action: Test
  reason: Tested
  reportingController: example.com/test
  reportingInstance: a
flowcontrol.apiserver.k8s.io/v1 PriorityLevelConfiguration:
  spec: {type: Limited, limited: {limitResponse: {type: Reject}}}
networking.k8s.io/v1 IPAddress: {metadata: {name: "2001:db8::1"}, spec: {parentRef: {resource: parts, name: a}}}
networking.k8s.io/v1 Ingress:
  spec: {defaultBackend: {service: {name: a, port: {number: 80}}}}
  status: {loadBalancer: {ingress: [{ip: 10.0.0.1}]}}
networking.k8s.io/v1 IngressClass: {spec: {controller: example.com/ingress, parameters: {kind: Part, name: a}}}
networking.k8s.io/v1 NetworkPolicy: {spec: {podSelector: *selector, egress: [{ports: [{port: 53}]}]}}
networking.k8s.io/v1 ServiceCIDR: {spec: {cidrs: [10.99.0.0/24]}}
node.k8s.io/v1 RuntimeClass: {handler: a}
policy/v1 PodDisruptionBudget: {spec: {selector: *selector, minAvailable: 1}, status: {currentHealthy: 1}}
rbac.authorization.k8s.io/v1 ClusterRole: &role
  metadata: {name: "example:reader"}
  rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
rbac.authorization.k8s.io/v1 ClusterRoleBinding: &binding
  roleRef: {kind: ClusterRole, name: a}
  subjects: [{kind: User, name: a}, {kind: ServiceAccount, name: a, namespace: default}]
rbac.authorization.k8s.io/v1 Role: *role
rbac.authorization.k8s.io/v1 RoleBinding: *binding
resource.k8s.io/v1 DeviceClass: {spec: {selectors: [{cel: {expression: "true"}}]}}
resource.k8s.io/v1 DeviceTaintRule: {spec: {taint: {key: a, effect: NoSchedule, timeAdded: "2025-01-01T00:00:00Z"}}}
resource.k8s.io/v1 ResourceClaim: &devices {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: a}}]}}}
resource.k8s.io/v1 ResourceClaimTemplate: {spec: *devices}
resource.k8s.io/v1 ResourceSlice: {spec: {driver: example.com, allNodes: true, pool: {name: a, resourceSliceCount: 1}}}
scheduling.k8s.io/v1 PriorityClass: {value: 5}
storage.k8s.io/v1 CSIDriver: {spec: {attachRequired: false}}
storage.k8s.io/v1 CSINode: {spec: {drivers: [{name: example.com, nodeID: a}]}}
storage.k8s.io/v1 CSIStorageCapacity: {storageClassName: a}
storage.k8s.io/v1 StorageClass: {provisioner: example.com/disks}
storage.k8s.io/v1 VolumeAttachment:
  spec: {attacher: example.com, nodeName: a, source: {persistentVolumeName: a}}
  status: {attached: true}
storage.k8s.io/v1 VolumeAttributesClass: {driverName: example.com, parameters: {a: b}}
storagemigration.k8s.io/v1 StorageVersionMigration: {spec: {resource: {group: example.com, resource: parts}}}

---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: datasets.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: Dataset
    listKind: DatasetList
    plural: datasets
    singular: dataset
    categories:
    - sedna
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Node
      type: string
      jsonPath: .spec.nodeName
    - name: Samples
      type: integer
      jsonPath: .status.numberOfSamples
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: URL
      type: string
      jsonPath: .spec.url
      priority: 1
    - name: Message
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A dataset on the disk of a node or in remote storage.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: |-
              The location of the data.

              `format` is free text that is passed to the workers. Samples are counted only if the format is txt or csv.
            type: object
            x-kubernetes-validations:
            - rule: has(self.credentialName) || !self.url.startsWith('s3://') || !(self.format
                in ['csv', 'txt', 'CSV', 'TXT'])
              message: credentialName is required to count the samples in an S3 store
            properties:
              url:
                type: string
                minLength: 1
                description: A path on the node, or an s3, http, https or hf URL.
              format:
                type: string
                minLength: 1
              nodeName:
                type: string
                maxLength: 253
                minLength: 1
              credentialName:
                type: string
            required:
            - url
            - format
            - nodeName
          status:
            description: |-
              The number of samples that the node's local controller has counted, and whether jobs can use the data.

              `location` identifies the node and the URL at which the samples were counted.
            type: object
            properties:
              numberOfSamples:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              location:
                type: string
              updateTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              conditions:
                type: array
                items:
                  description: A condition of a Model or Dataset. The condition Ready
                    is False while the URL, Secret or data is unusable.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                  required:
                  - type
                  - status
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              disconnectedNodes:
                type: array
                items:
                  description: A node that a job or Dataset needs, but whose local
                    controller is not connected to the manager.
                  type: object
                  properties:
                    name:
                      type: string
                    since:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                  required:
                  - name
                  - since
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: models.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: Model
    listKind: ModelList
    plural: models
    singular: model
    categories:
    - sedna
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Up-to-date
      type: string
      jsonPath: .status.rollout.progress
    - name: Serving
      type: integer
      jsonPath: .status.rollout.servingSites
    - name: Rollout
      type: string
      jsonPath: .status.rollout.phase
    - name: URL
      type: string
      jsonPath: .spec.url
      priority: 1
    - name: Message
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A model file or directory.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: The location of the model. `credential_name` is the name
              of a Secret with the credentials for its store.
            type: object
            properties:
              url:
                type: string
                minLength: 1
                description: A path on the node, or an s3, http, https or hf URL.
              format:
                type: string
                minLength: 1
              device_soc_versions:
                type: array
                items:
                  type: string
              credentialName:
                type: string
            required:
            - url
            - format
          status:
            description: The metrics that training and evaluation have reported, whether
              jobs can use the model, and its rollout.
            type: object
            properties:
              updateTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              metrics:
                type: array
                items:
                  description: A key-value pair.
                  type: object
                  properties:
                    key:
                      type: string
                      minLength: 1
                    value:
                      type: string
                  required:
                  - key
                  - value
              conditions:
                type: array
                items:
                  description: A condition of a Model or Dataset. The condition Ready
                    is False while the URL, Secret or data is unusable.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                  required:
                  - type
                  - status
              rollout:
                description: How many workers with this model are up to date, and
                  how many are ready. `progress` is a text such as "3/8".
                type: object
                properties:
                  phase:
                    enum:
                    - Complete
                    - Halted
                    - Running
                    type: string
                  sites:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  updatedSites:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  servingSites:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  progress:
                    type: string
                required:
                - phase
                - sites
                - updatedSites
                - progress
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: jointinferenceservices.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: JointInferenceService
    listKind: JointInferenceServiceList
    plural: jointinferenceservices
    singular: jointinferenceservice
    categories:
    - sedna
    shortNames:
    - ji
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Running
      type: string
      jsonPath: .status.conditions[?(@.type=="Running")].status
    - name: Reason
      type: string
      jsonPath: .status.reason
    - name: Active
      type: integer
      jsonPath: .status.active
    - name: Failed
      type: integer
      jsonPath: .status.failed
    - name: Message
      type: string
      jsonPath: .status.message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: An inference service with an edge worker and a cloud worker.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: The edge worker and the cloud worker.
            type: object
            properties:
              edgeWorker:
                description: The worker at the edge.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  model:
                    description: The name of another object in the same namespace.
                    type: object
                    properties:
                      name:
                        type: string
                        maxLength: 253
                        minLength: 1
                    required:
                    - name
                  hardExampleMining:
                    description: |-
                      The algorithm with which a worker detects hard examples, which are inputs that its model is unsure about.

                      `name` selects an algorithm of the worker's library, and `parameters` are passed to that algorithm.
                    type: object
                    properties:
                      name:
                        type: string
                        minLength: 1
                      parameters:
                        type: array
                        items:
                          description: A key-value pair.
                          type: object
                          properties:
                            key:
                              type: string
                              minLength: 1
                            value:
                              type: string
                          required:
                          - key
                          - value
                    required:
                    - name
                  hpa:
                    description: Autoscaling of a worker's pods. `metrics` and `behavior`
                      have the same format as in autoscaling/v2.
                    type: object
                    x-kubernetes-validations:
                    - rule: '!has(self.minReplicas) || self.minReplicas <= self.maxReplicas'
                      message: minReplicas must be less than or equal to maxReplicas
                    properties:
                      maxReplicas:
                        type: integer
                        minimum: 1
                        maximum: 2147483647
                        format: int32
                      minReplicas:
                        type: integer
                        minimum: 1
                        maximum: 2147483647
                        format: int32
                      metrics:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      behavior:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    required:
                    - maxReplicas
                required:
                - template
                - model
                - hardExampleMining
              cloudWorker:
                description: The worker in the cloud.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  model:
                    description: The name of another object in the same namespace.
                    type: object
                    properties:
                      name:
                        type: string
                        maxLength: 253
                        minLength: 1
                    required:
                    - name
                  hpa:
                    description: Autoscaling of a worker's pods. `metrics` and `behavior`
                      have the same format as in autoscaling/v2.
                    type: object
                    x-kubernetes-validations:
                    - rule: '!has(self.minReplicas) || self.minReplicas <= self.maxReplicas'
                      message: minReplicas must be less than or equal to maxReplicas
                    properties:
                      maxReplicas:
                        type: integer
                        minimum: 1
                        maximum: 2147483647
                        format: int32
                      minReplicas:
                        type: integer
                        minimum: 1
                        maximum: 2147483647
                        format: int32
                      metrics:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      behavior:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    required:
                    - maxReplicas
                required:
                - template
                - model
            required:
            - edgeWorker
            - cloudWorker
          status:
            description: The observed state of the service, and the metrics that the
              edge worker has reported.
            type: object
            properties:
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              active:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              failed:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              reason:
                type: string
                description: Why it does not run, in one word.
              message:
                type: string
                description: Why it does not run, and what to do.
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              models:
                type: array
                items:
                  description: |-
                    The commit of a model that the pods of a worker have downloaded from a model hub.

                    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
                    cache. The hub may have a newer commit.
                  type: object
                  properties:
                    worker:
                      type: string
                    url:
                      type: string
                    commit:
                      type: string
                    hubUnreachable:
                      type: boolean
                  required:
                  - worker
                  - url
                  - commit
              conditions:
                type: array
                items:
                  description: A condition of a service. The types are Pending, Running
                    and Failed. A service can recover from Failed.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                  required:
                  - type
                  - status
              metrics:
                type: array
                items:
                  description: A key-value pair.
                  type: object
                  properties:
                    key:
                      type: string
                      minLength: 1
                    value:
                      type: string
                  required:
                  - key
                  - value
              disconnectedNodes:
                type: array
                items:
                  description: A node that a job or Dataset needs, but whose local
                    controller is not connected to the manager.
                  type: object
                  properties:
                    name:
                      type: string
                    since:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                  required:
                  - name
                  - since
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federatedlearningjobs.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: FederatedLearningJob
    listKind: FederatedLearningJobList
    plural: federatedlearningjobs
    singular: federatedlearningjob
    categories:
    - sedna
    shortNames:
    - fl
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Phase
      type: string
      jsonPath: .status.phase
    - name: Reason
      type: string
      jsonPath: .status.reason
    - name: Active
      type: integer
      jsonPath: .status.active
    - name: Succeeded
      type: integer
      jsonPath: .status.succeeded
    - name: Failed
      type: integer
      jsonPath: .status.failed
    - name: Message
      type: string
      jsonPath: .status.message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A job that trains a model on distributed data that stays on its
          nodes.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: The aggregation worker and the training workers.
            type: object
            properties:
              aggregationWorker:
                description: The worker that combines the trainers' weights into the
                  model.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  model:
                    description: The name of another object in the same namespace.
                    type: object
                    properties:
                      name:
                        type: string
                        maxLength: 253
                        minLength: 1
                    required:
                    - name
                required:
                - template
                - model
              trainingWorkers:
                type: array
                items:
                  description: A worker that trains on its own dataset.
                  type: object
                  properties:
                    template:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          properties:
                            labels:
                              type: object
                              nullable: true
                              additionalProperties:
                                type: string
                            annotations:
                              type: object
                              nullable: true
                              additionalProperties:
                                type: string
                            finalizers:
                              type: array
                              items:
                                type: string
                              nullable: true
                        spec:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            containers:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    maxLength: 63
                                    minLength: 1
                                  env:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        name:
                                          type: string
                                          minLength: 1
                                        value:
                                          type: string
                                          nullable: true
                                      required:
                                      - name
                                    nullable: true
                                  ports:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        containerPort:
                                          type: integer
                                          nullable: true
                                        hostPort:
                                          type: integer
                                          nullable: true
                                        protocol:
                                          type: string
                                          nullable: true
                                    nullable: true
                                  volumeMounts:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        mountPath:
                                          type: string
                                          nullable: true
                                    nullable: true
                                required:
                                - name
                              minItems: 1
                            initContainers:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    maxLength: 63
                                    minLength: 1
                                  env:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        name:
                                          type: string
                                          minLength: 1
                                        value:
                                          type: string
                                          nullable: true
                                      required:
                                      - name
                                    nullable: true
                                  ports:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        containerPort:
                                          type: integer
                                          nullable: true
                                        hostPort:
                                          type: integer
                                          nullable: true
                                        protocol:
                                          type: string
                                          nullable: true
                                    nullable: true
                                  volumeMounts:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        mountPath:
                                          type: string
                                          nullable: true
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            volumes:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                            nodeName:
                              type: string
                              nullable: true
                            hostNetwork:
                              type: boolean
                              nullable: true
                            restartPolicy:
                              type: string
                              nullable: true
                            dnsPolicy:
                              type: string
                              nullable: true
                          required:
                          - containers
                      required:
                      - spec
                    dataset:
                      description: The name of another object in the same namespace.
                      type: object
                      properties:
                        name:
                          type: string
                          maxLength: 253
                          minLength: 1
                      required:
                      - name
                  required:
                  - template
                  - dataset
                minItems: 1
              pretrainedModel:
                description: The name of another object in the same namespace.
                type: object
                properties:
                  name:
                    type: string
                    maxLength: 253
                    minLength: 1
                required:
                - name
              transmitter:
                description: 'How weights are sent: through `s3` if it is set, otherwise
                  over WebSocket.'
                type: object
                properties:
                  s3:
                    description: Weights are sent through an S3 store.
                    type: object
                    properties:
                      aggDataPath:
                        type: string
                        minLength: 1
                      credentialName:
                        type: string
                    required:
                    - aggDataPath
                  ws:
                    description: Weights are sent to the aggregator over WebSocket.
                    type: object
            required:
            - aggregationWorker
            - trainingWorkers
          status:
            description: The observed state.
            type: object
            properties:
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              active:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              failed:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              reason:
                type: string
                description: Why it does not run, in one word.
              message:
                type: string
                description: Why it does not run, and what to do.
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              models:
                type: array
                items:
                  description: |-
                    The commit of a model that the pods of a worker have downloaded from a model hub.

                    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
                    cache. The hub may have a newer commit.
                  type: object
                  properties:
                    worker:
                      type: string
                    url:
                      type: string
                    commit:
                      type: string
                    hubUnreachable:
                      type: boolean
                  required:
                  - worker
                  - url
                  - commit
              phase:
                enum:
                - Failed
                - Pending
                - Running
                - Succeeded
                type: string
              succeeded:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              completionTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              inputs:
                description: |-
                  The Models and Datasets that all pods of the job's current run use, including pods that are created later.

                  A run is the execution of one version of the job's spec. Changing the spec starts a new run with a different
                  `specHash`.
                type: object
                properties:
                  specHash:
                    type: string
                  objects:
                    type: array
                    items:
                      description: |-
                        A Model or Dataset as it was when the job's workers started.

                        Credentials are removed from the URL. The URL's query string is stored only as a hash, in `queryHash`.
                      type: object
                      properties:
                        kind:
                          enum:
                          - Dataset
                          - Model
                          type: string
                        name:
                          type: string
                        url:
                          type: string
                          minLength: 1
                          description: A path on the node, or an s3, http, https or
                            hf URL.
                        queryHash:
                          type: string
                        format:
                          type: string
                        credentialName:
                          type: string
                        nodeName:
                          type: string
                        commit:
                          type: string
                          pattern: ^[0-9a-f]{40}$
                      required:
                      - kind
                      - name
                      - url
                required:
                - specHash
                - objects
              conditions:
                type: array
                items:
                  description: 'A condition of the job. Types: Pending, Training,
                    Complete, Failed, SpecChanged.'
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                    lastProbeTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                  required:
                  - type
                  - status
              disconnectedNodes:
                type: array
                items:
                  description: A node that a job or Dataset needs, but whose local
                    controller is not connected to the manager.
                  type: object
                  properties:
                    name:
                      type: string
                    since:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                  required:
                  - name
                  - since
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: incrementallearningjobs.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: IncrementalLearningJob
    listKind: IncrementalLearningJobList
    plural: incrementallearningjobs
    singular: incrementallearningjob
    categories:
    - sedna
    shortNames:
    - il
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Stage
      type: string
      jsonPath: .status.conditions[-1].stage
    - name: State
      type: string
      jsonPath: .status.conditions[-1].type
    - name: Reason
      type: string
      jsonPath: .status.conditions[-1].reason
    - name: Message
      type: string
      jsonPath: .status.conditions[-1].message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A job that improves a model with hard examples from the edge.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: 'The dataset, the models, and the workers for the three stages:
              training, evaluation and deployment.'
            type: object
            x-kubernetes-validations:
            - rule: has(self.credentialName) || !self.outputDir.startsWith('s3://')
              message: credentialName is required if outputDir is in an S3 store
            properties:
              initialModel:
                description: The name of another object in the same namespace.
                type: object
                properties:
                  name:
                    type: string
                    maxLength: 253
                    minLength: 1
                required:
                - name
              dataset:
                description: The Dataset, and the share of its samples that is used
                  for training; the rest is used for evaluation.
                type: object
                properties:
                  name:
                    type: string
                    maxLength: 253
                    minLength: 1
                  trainProb:
                    type: number
                    minimum: 0
                    maximum: 1
                required:
                - name
                - trainProb
              trainSpec:
                description: The worker that trains the model, and the trigger that
                  starts the training.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  trigger:
                    description: The trigger that decides when training starts.
                    type: object
                    properties:
                      condition:
                        description: Training starts when there are enough new samples,
                          for example `num_of_samples > 500`.
                        type: object
                        properties:
                          metric:
                            enum:
                            - num_of_samples
                            type: string
                          operator:
                            enum:
                            - '!='
                            - <
                            - <=
                            - '='
                            - ==
                            - '>'
                            - '>='
                            - eq
                            - ge
                            - gt
                            - le
                            - lt
                            - ne
                            type: string
                          threshold:
                            type: number
                        required:
                        - metric
                        - operator
                        - threshold
                      timer:
                        description: The daily time window in which the stage may
                          start. The window may span midnight.
                        type: object
                        x-kubernetes-validations:
                        - rule: self.start != self.end
                          message: start and end must differ; for the whole day, use
                            00:00 and 24:00
                        properties:
                          start:
                            type: string
                            pattern: ^(([01][0-9]|2[0-3]):[0-5][0-9]|24:00)$
                            description: A time of day, from 00:00 to 24:00.
                          end:
                            type: string
                            pattern: ^(([01][0-9]|2[0-3]):[0-5][0-9]|24:00)$
                            description: A time of day, from 00:00 to 24:00.
                        required:
                        - start
                        - end
                      checkPeriodSeconds:
                        type: integer
                        minimum: 1
                    required:
                    - condition
                required:
                - template
                - trigger
              evalSpec:
                description: The worker that compares the new model with the deployed
                  one.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  initialEvalModel:
                    description: The name of another object in the same namespace.
                    type: object
                    properties:
                      name:
                        type: string
                        maxLength: 253
                        minLength: 1
                    required:
                    - name
                required:
                - template
              deploySpec:
                description: The inference worker, and the trigger that decides when
                  a new model is deployed to it.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  model:
                    description: |-
                      The Model that the inference worker uses.

                      If `hotUpdateEnabled` is true and `outputDir` is in an S3 store, the worker loads a new model without restarting.
                    type: object
                    properties:
                      name:
                        type: string
                        maxLength: 253
                        minLength: 1
                      hotUpdateEnabled:
                        type: boolean
                      pollPeriodSeconds:
                        type: integer
                        minimum: 1
                        format: int64
                        default: 60
                    required:
                    - name
                  trigger:
                    description: The trigger that decides when a stage starts.
                    type: object
                    properties:
                      condition:
                        description: The stage starts when `metric operator threshold`
                          is true, for example `num_of_samples > 500`.
                        type: object
                        properties:
                          metric:
                            type: string
                            pattern: ^[^\[\]]+(\[[0-9]+\])?$
                            description: 'The name of a metric, or an element: `precision[0]`.'
                          operator:
                            enum:
                            - '!='
                            - <
                            - <=
                            - '='
                            - ==
                            - '>'
                            - '>='
                            - eq
                            - ge
                            - gt
                            - le
                            - lt
                            - ne
                            type: string
                          threshold:
                            type: number
                        required:
                        - metric
                        - operator
                        - threshold
                      timer:
                        description: The daily time window in which the stage may
                          start. The window may span midnight.
                        type: object
                        x-kubernetes-validations:
                        - rule: self.start != self.end
                          message: start and end must differ; for the whole day, use
                            00:00 and 24:00
                        properties:
                          start:
                            type: string
                            pattern: ^(([01][0-9]|2[0-3]):[0-5][0-9]|24:00)$
                            description: A time of day, from 00:00 to 24:00.
                          end:
                            type: string
                            pattern: ^(([01][0-9]|2[0-3]):[0-5][0-9]|24:00)$
                            description: A time of day, from 00:00 to 24:00.
                        required:
                        - start
                        - end
                      checkPeriodSeconds:
                        type: integer
                        minimum: 1
                    required:
                    - condition
                  hardExampleMining:
                    description: |-
                      The algorithm with which a worker detects hard examples, which are inputs that its model is unsure about.

                      `name` selects an algorithm of the worker's library, and `parameters` are passed to that algorithm.
                    type: object
                    properties:
                      name:
                        type: string
                        minLength: 1
                      parameters:
                        type: array
                        items:
                          description: A key-value pair.
                          type: object
                          properties:
                            key:
                              type: string
                              minLength: 1
                            value:
                              type: string
                          required:
                          - key
                          - value
                    required:
                    - name
                required:
                - template
                - model
                - trigger
                - hardExampleMining
              outputDir:
                type: string
                minLength: 1
                description: A directory of the node, or an s3 URL.
                pattern: ^(/+[^/]|s3://[^/])
              credentialName:
                type: string
            required:
            - initialModel
            - dataset
            - trainSpec
            - evalSpec
            - deploySpec
            - outputDir
          status:
            description: |-
              The observed state. The last entry in `conditions` describes the current state of the job.

              While the job is waiting to train, `enoughSamplesTime` is the time at which the job's Dataset first had enough new
              samples to trigger a training.
            type: object
            properties:
              conditions:
                type: array
                items:
                  description: |-
                    A condition of one stage of a learning job.

                    The types are Waiting, Ready, Starting, Running, Completed and Failed. `data` is a string that contains JSON.
                    The conditions Ready and Stalled with the stage Summary describe the whole job.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                    stage:
                      enum:
                      - Deploy
                      - Eval
                      - Summary
                      - Train
                      type: string
                    data:
                      type: string
                  required:
                  - type
                  - status
                  - stage
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              completionTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              enoughSamplesTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              disconnectedNodes:
                type: array
                items:
                  description: A node that a job or Dataset needs, but whose local
                    controller is not connected to the manager.
                  type: object
                  properties:
                    name:
                      type: string
                    since:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                  required:
                  - name
                  - since
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: lifelonglearningjobs.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: LifelongLearningJob
    listKind: LifelongLearningJobList
    plural: lifelonglearningjobs
    singular: lifelonglearningjob
    categories:
    - sedna
    shortNames:
    - ll
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Stage
      type: string
      jsonPath: .status.conditions[-1].stage
    - name: State
      type: string
      jsonPath: .status.conditions[-1].type
    - name: Reason
      type: string
      jsonPath: .status.conditions[-1].reason
    - name: Message
      type: string
      jsonPath: .status.conditions[-1].message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A job that learns new tasks while its model is in use.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: 'The dataset, and the workers for the three stages: training,
              evaluation and deployment.'
            type: object
            x-kubernetes-validations:
            - rule: has(self.credentialName) || !self.outputDir.startsWith('s3://')
              message: credentialName is required if outputDir is in an S3 store
            properties:
              dataset:
                description: The Dataset, and the share of its samples that is used
                  for training; the rest is used for evaluation.
                type: object
                properties:
                  name:
                    type: string
                    maxLength: 253
                    minLength: 1
                  trainProb:
                    type: number
                    minimum: 0
                    maximum: 1
                required:
                - name
                - trainProb
              trainSpec:
                description: The worker that trains the model, and the trigger that
                  starts the training.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  trigger:
                    description: The trigger that decides when training starts.
                    type: object
                    properties:
                      condition:
                        description: Training starts when there are enough new samples,
                          for example `num_of_samples > 500`.
                        type: object
                        properties:
                          metric:
                            enum:
                            - num_of_samples
                            type: string
                          operator:
                            enum:
                            - '!='
                            - <
                            - <=
                            - '='
                            - ==
                            - '>'
                            - '>='
                            - eq
                            - ge
                            - gt
                            - le
                            - lt
                            - ne
                            type: string
                          threshold:
                            type: number
                        required:
                        - metric
                        - operator
                        - threshold
                      timer:
                        description: The daily time window in which the stage may
                          start. The window may span midnight.
                        type: object
                        x-kubernetes-validations:
                        - rule: self.start != self.end
                          message: start and end must differ; for the whole day, use
                            00:00 and 24:00
                        properties:
                          start:
                            type: string
                            pattern: ^(([01][0-9]|2[0-3]):[0-5][0-9]|24:00)$
                            description: A time of day, from 00:00 to 24:00.
                          end:
                            type: string
                            pattern: ^(([01][0-9]|2[0-3]):[0-5][0-9]|24:00)$
                            description: A time of day, from 00:00 to 24:00.
                        required:
                        - start
                        - end
                      checkPeriodSeconds:
                        type: integer
                        minimum: 1
                    required:
                    - condition
                required:
                - template
                - trigger
              evalSpec:
                description: A worker, whose pods are created from a template. Raises
                  ValueError if the template is invalid.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                required:
                - template
              deploySpec:
                description: A worker, whose pods are created from a template. Raises
                  ValueError if the template is invalid.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                required:
                - template
              outputDir:
                type: string
                minLength: 1
                description: A directory of the node, or an s3 URL.
                pattern: ^(/+[^/]|s3://[^/])
              credentialName:
                type: string
            required:
            - dataset
            - trainSpec
            - evalSpec
            - deploySpec
            - outputDir
          status:
            description: The observed state, and what the job has learned.
            type: object
            properties:
              conditions:
                type: array
                items:
                  description: |-
                    A condition of one stage of a learning job.

                    The types are Waiting, Ready, Starting, Running, Completed and Failed. `data` is a string that contains JSON.
                    The conditions Ready and Stalled with the stage Summary describe the whole job.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                    stage:
                      enum:
                      - Deploy
                      - Eval
                      - Summary
                      - Train
                      type: string
                    data:
                      type: string
                  required:
                  - type
                  - status
                  - stage
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              completionTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              enoughSamplesTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              disconnectedNodes:
                type: array
                items:
                  description: A node that a job or Dataset needs, but whose local
                    controller is not connected to the manager.
                  type: object
                  properties:
                    name:
                      type: string
                    since:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                  required:
                  - name
                  - since
              knowledgeBase:
                description: What the job has learned.
                type: object
                properties:
                  AIModels:
                    description: The models in the knowledge base.
                    type: object
                    properties:
                      numberOfAIModels:
                        type: integer
                      listOfAIModels:
                        type: array
                        items:
                          description: A model in the knowledge base.
                          type: object
                          properties:
                            modelID:
                              type: string
                            averagePrecision:
                              type: number
                            numberOfTrainSamples:
                              type: integer
                          required:
                          - modelID
                          - averagePrecision
                          - numberOfTrainSamples
                    required:
                    - numberOfAIModels
                  AIClasses:
                    description: The classes that the models know.
                    type: object
                    properties:
                      numberOfAIClasses:
                        type: integer
                      listOfAIClasses:
                        type: array
                        items:
                          type: string
                    required:
                    - numberOfAIClasses
                  samples:
                    description: The numbers of samples that belong to tasks which
                      the job has not learned yet.
                    type: object
                    properties:
                      numberOfLabeledUnseenSample:
                        type: integer
                      numberOfUnseenSample:
                        type: integer
                    required:
                    - numberOfLabeledUnseenSample
                    - numberOfUnseenSample
                required:
                - AIModels
                - AIClasses
                - samples
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: objectsearchservices.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: ObjectSearchService
    listKind: ObjectSearchServiceList
    plural: objectsearchservices
    singular: objectsearchservice
    categories:
    - sedna
    shortNames:
    - objs
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Running
      type: string
      jsonPath: .status.conditions[?(@.type=="Running")].status
    - name: Reason
      type: string
      jsonPath: .status.reason
    - name: Active
      type: integer
      jsonPath: .status.active
    - name: Failed
      type: integer
      jsonPath: .status.failed
    - name: Message
      type: string
      jsonPath: .status.message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A service that finds an object in the pictures of several cameras.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: The worker that receives user queries, one tracking worker
              per camera, and the workers that compare objects.
            type: object
            properties:
              userWorker:
                description: A worker, whose pods are created from a template. Raises
                  ValueError if the template is invalid.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                required:
                - template
              trackingWorkers:
                type: array
                items:
                  description: A worker, whose pods are created from a template. Raises
                    ValueError if the template is invalid.
                  type: object
                  properties:
                    template:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          properties:
                            labels:
                              type: object
                              nullable: true
                              additionalProperties:
                                type: string
                            annotations:
                              type: object
                              nullable: true
                              additionalProperties:
                                type: string
                            finalizers:
                              type: array
                              items:
                                type: string
                              nullable: true
                        spec:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            containers:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    maxLength: 63
                                    minLength: 1
                                  env:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        name:
                                          type: string
                                          minLength: 1
                                        value:
                                          type: string
                                          nullable: true
                                      required:
                                      - name
                                    nullable: true
                                  ports:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        containerPort:
                                          type: integer
                                          nullable: true
                                        hostPort:
                                          type: integer
                                          nullable: true
                                        protocol:
                                          type: string
                                          nullable: true
                                    nullable: true
                                  volumeMounts:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        mountPath:
                                          type: string
                                          nullable: true
                                    nullable: true
                                required:
                                - name
                              minItems: 1
                            initContainers:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    maxLength: 63
                                    minLength: 1
                                  env:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        name:
                                          type: string
                                          minLength: 1
                                        value:
                                          type: string
                                          nullable: true
                                      required:
                                      - name
                                    nullable: true
                                  ports:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        containerPort:
                                          type: integer
                                          nullable: true
                                        hostPort:
                                          type: integer
                                          nullable: true
                                        protocol:
                                          type: string
                                          nullable: true
                                    nullable: true
                                  volumeMounts:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        mountPath:
                                          type: string
                                          nullable: true
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            volumes:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                            nodeName:
                              type: string
                              nullable: true
                            hostNetwork:
                              type: boolean
                              nullable: true
                            restartPolicy:
                              type: string
                              nullable: true
                            dnsPolicy:
                              type: string
                              nullable: true
                          required:
                          - containers
                      required:
                      - spec
                  required:
                  - template
                minItems: 1
              reidWorkers:
                description: A worker with the spec of a Deployment. Only `replicas`
                  and `template` are used.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  replicas:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  selector:
                    description: A label selector.
                    type: object
                    properties:
                      matchLabels:
                        type: object
                        additionalProperties:
                          type: string
                      matchExpressions:
                        type: array
                        items:
                          description: A requirement on one label.
                          type: object
                          properties:
                            key:
                              type: string
                            operator:
                              type: string
                            values:
                              type: array
                              items:
                                type: string
                          required:
                          - key
                          - operator
                  strategy:
                    description: How pods are replaced.
                    type: object
                    properties:
                      type:
                        type: string
                      rollingUpdate:
                        description: The limits of a rolling update.
                        type: object
                        properties:
                          maxSurge:
                            x-kubernetes-int-or-string: true
                          maxUnavailable:
                            x-kubernetes-int-or-string: true
                  minReadySeconds:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  paused:
                    type: boolean
                  progressDeadlineSeconds:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  revisionHistoryLimit:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                required:
                - template
            required:
            - userWorker
            - trackingWorkers
            - reidWorkers
          status:
            description: |-
              The observed state of a service.

              `active` is the number of available workers. `failed` is the number of workers that currently cannot run.
            type: object
            properties:
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              active:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              failed:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              reason:
                type: string
                description: Why it does not run, in one word.
              message:
                type: string
                description: Why it does not run, and what to do.
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              models:
                type: array
                items:
                  description: |-
                    The commit of a model that the pods of a worker have downloaded from a model hub.

                    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
                    cache. The hub may have a newer commit.
                  type: object
                  properties:
                    worker:
                      type: string
                    url:
                      type: string
                    commit:
                      type: string
                    hubUnreachable:
                      type: boolean
                  required:
                  - worker
                  - url
                  - commit
              conditions:
                type: array
                items:
                  description: A condition of a service. The types are Pending, Running
                    and Failed. A service can recover from Failed.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                  required:
                  - type
                  - status
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: objecttrackingservices.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: ObjectTrackingService
    listKind: ObjectTrackingServiceList
    plural: objecttrackingservices
    singular: objecttrackingservice
    categories:
    - sedna
    shortNames:
    - objt
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Running
      type: string
      jsonPath: .status.conditions[?(@.type=="Running")].status
    - name: Reason
      type: string
      jsonPath: .status.reason
    - name: Active
      type: integer
      jsonPath: .status.active
    - name: Failed
      type: integer
      jsonPath: .status.failed
    - name: Message
      type: string
      jsonPath: .status.message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A service that follows objects from camera to camera.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: One tracking worker per camera, and the workers that compare
              objects.
            type: object
            properties:
              trackingWorkers:
                type: array
                items:
                  description: A worker, whose pods are created from a template. Raises
                    ValueError if the template is invalid.
                  type: object
                  properties:
                    template:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        metadata:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          nullable: true
                          properties:
                            labels:
                              type: object
                              nullable: true
                              additionalProperties:
                                type: string
                            annotations:
                              type: object
                              nullable: true
                              additionalProperties:
                                type: string
                            finalizers:
                              type: array
                              items:
                                type: string
                              nullable: true
                        spec:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            containers:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    maxLength: 63
                                    minLength: 1
                                  env:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        name:
                                          type: string
                                          minLength: 1
                                        value:
                                          type: string
                                          nullable: true
                                      required:
                                      - name
                                    nullable: true
                                  ports:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        containerPort:
                                          type: integer
                                          nullable: true
                                        hostPort:
                                          type: integer
                                          nullable: true
                                        protocol:
                                          type: string
                                          nullable: true
                                    nullable: true
                                  volumeMounts:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        mountPath:
                                          type: string
                                          nullable: true
                                    nullable: true
                                required:
                                - name
                              minItems: 1
                            initContainers:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    maxLength: 63
                                    minLength: 1
                                  env:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        name:
                                          type: string
                                          minLength: 1
                                        value:
                                          type: string
                                          nullable: true
                                      required:
                                      - name
                                    nullable: true
                                  ports:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        containerPort:
                                          type: integer
                                          nullable: true
                                        hostPort:
                                          type: integer
                                          nullable: true
                                        protocol:
                                          type: string
                                          nullable: true
                                    nullable: true
                                  volumeMounts:
                                    type: array
                                    items:
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                      properties:
                                        mountPath:
                                          type: string
                                          nullable: true
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            volumes:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              nullable: true
                            nodeName:
                              type: string
                              nullable: true
                            hostNetwork:
                              type: boolean
                              nullable: true
                            restartPolicy:
                              type: string
                              nullable: true
                            dnsPolicy:
                              type: string
                              nullable: true
                          required:
                          - containers
                      required:
                      - spec
                  required:
                  - template
                minItems: 1
              reidWorkers:
                description: A worker with the spec of a Deployment. Only `replicas`
                  and `template` are used.
                type: object
                properties:
                  template:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      metadata:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                        properties:
                          labels:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          annotations:
                            type: object
                            nullable: true
                            additionalProperties:
                              type: string
                          finalizers:
                            type: array
                            items:
                              type: string
                            nullable: true
                      spec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                        properties:
                          containers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            minItems: 1
                          initContainers:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                              properties:
                                name:
                                  type: string
                                  maxLength: 63
                                  minLength: 1
                                env:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      name:
                                        type: string
                                        minLength: 1
                                      value:
                                        type: string
                                        nullable: true
                                    required:
                                    - name
                                  nullable: true
                                ports:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      containerPort:
                                        type: integer
                                        nullable: true
                                      hostPort:
                                        type: integer
                                        nullable: true
                                      protocol:
                                        type: string
                                        nullable: true
                                  nullable: true
                                volumeMounts:
                                  type: array
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                    properties:
                                      mountPath:
                                        type: string
                                        nullable: true
                                  nullable: true
                              required:
                              - name
                            nullable: true
                          volumes:
                            type: array
                            items:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            nullable: true
                          nodeName:
                            type: string
                            nullable: true
                          hostNetwork:
                            type: boolean
                            nullable: true
                          restartPolicy:
                            type: string
                            nullable: true
                          dnsPolicy:
                            type: string
                            nullable: true
                        required:
                        - containers
                    required:
                    - spec
                  replicas:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  selector:
                    description: A label selector.
                    type: object
                    properties:
                      matchLabels:
                        type: object
                        additionalProperties:
                          type: string
                      matchExpressions:
                        type: array
                        items:
                          description: A requirement on one label.
                          type: object
                          properties:
                            key:
                              type: string
                            operator:
                              type: string
                            values:
                              type: array
                              items:
                                type: string
                          required:
                          - key
                          - operator
                  strategy:
                    description: How pods are replaced.
                    type: object
                    properties:
                      type:
                        type: string
                      rollingUpdate:
                        description: The limits of a rolling update.
                        type: object
                        properties:
                          maxSurge:
                            x-kubernetes-int-or-string: true
                          maxUnavailable:
                            x-kubernetes-int-or-string: true
                  minReadySeconds:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  paused:
                    type: boolean
                  progressDeadlineSeconds:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                  revisionHistoryLimit:
                    type: integer
                    minimum: 0
                    maximum: 2147483647
                    format: int32
                required:
                - template
            required:
            - trackingWorkers
            - reidWorkers
          status:
            description: |-
              The observed state of a service.

              `active` is the number of available workers. `failed` is the number of workers that currently cannot run.
            type: object
            properties:
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              active:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              failed:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              reason:
                type: string
                description: Why it does not run, in one word.
              message:
                type: string
                description: Why it does not run, and what to do.
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              models:
                type: array
                items:
                  description: |-
                    The commit of a model that the pods of a worker have downloaded from a model hub.

                    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
                    cache. The hub may have a newer commit.
                  type: object
                  properties:
                    worker:
                      type: string
                    url:
                      type: string
                    commit:
                      type: string
                    hubUnreachable:
                      type: boolean
                  required:
                  - worker
                  - url
                  - commit
              conditions:
                type: array
                items:
                  description: A condition of a service. The types are Pending, Running
                    and Failed. A service can recover from Failed.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                  required:
                  - type
                  - status
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: featureextractionservices.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: FeatureExtractionService
    listKind: FeatureExtractionServiceList
    plural: featureextractionservices
    singular: featureextractionservice
    categories:
    - sedna
    shortNames:
    - fe
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Running
      type: string
      jsonPath: .status.conditions[?(@.type=="Running")].status
    - name: Reason
      type: string
      jsonPath: .status.reason
    - name: Active
      type: integer
      jsonPath: .status.active
    - name: Failed
      type: integer
      jsonPath: .status.failed
    - name: Message
      type: string
      jsonPath: .status.message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A service that extracts features for the re-identification of
          objects.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: |-
              The model, and the worker that uses it.

              The spec accepts the fields of a Deployment, but of those only `replicas` and `template` are used.
            type: object
            properties:
              template:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                properties:
                  metadata:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    properties:
                      labels:
                        type: object
                        nullable: true
                        additionalProperties:
                          type: string
                      annotations:
                        type: object
                        nullable: true
                        additionalProperties:
                          type: string
                      finalizers:
                        type: array
                        items:
                          type: string
                        nullable: true
                  spec:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      containers:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                              maxLength: 63
                              minLength: 1
                            env:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                  value:
                                    type: string
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            ports:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  containerPort:
                                    type: integer
                                    nullable: true
                                  hostPort:
                                    type: integer
                                    nullable: true
                                  protocol:
                                    type: string
                                    nullable: true
                              nullable: true
                            volumeMounts:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  mountPath:
                                    type: string
                                    nullable: true
                              nullable: true
                          required:
                          - name
                        minItems: 1
                      initContainers:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                              maxLength: 63
                              minLength: 1
                            env:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                  value:
                                    type: string
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            ports:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  containerPort:
                                    type: integer
                                    nullable: true
                                  hostPort:
                                    type: integer
                                    nullable: true
                                  protocol:
                                    type: string
                                    nullable: true
                              nullable: true
                            volumeMounts:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  mountPath:
                                    type: string
                                    nullable: true
                              nullable: true
                          required:
                          - name
                        nullable: true
                      volumes:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                      nodeName:
                        type: string
                        nullable: true
                      hostNetwork:
                        type: boolean
                        nullable: true
                      restartPolicy:
                        type: string
                        nullable: true
                      dnsPolicy:
                        type: string
                        nullable: true
                    required:
                    - containers
                required:
                - spec
              replicas:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              selector:
                description: A label selector.
                type: object
                properties:
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                  matchExpressions:
                    type: array
                    items:
                      description: A requirement on one label.
                      type: object
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                        values:
                          type: array
                          items:
                            type: string
                      required:
                      - key
                      - operator
              strategy:
                description: How pods are replaced.
                type: object
                properties:
                  type:
                    type: string
                  rollingUpdate:
                    description: The limits of a rolling update.
                    type: object
                    properties:
                      maxSurge:
                        x-kubernetes-int-or-string: true
                      maxUnavailable:
                        x-kubernetes-int-or-string: true
              minReadySeconds:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              paused:
                type: boolean
              progressDeadlineSeconds:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              revisionHistoryLimit:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              model:
                description: The name of another object in the same namespace.
                type: object
                properties:
                  name:
                    type: string
                    maxLength: 253
                    minLength: 1
                required:
                - name
              kafkaSupport:
                type: boolean
            required:
            - template
            - model
          status:
            description: The observed state of the service, and the metrics that the
              workers have reported.
            type: object
            properties:
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              active:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              failed:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              reason:
                type: string
                description: Why it does not run, in one word.
              message:
                type: string
                description: Why it does not run, and what to do.
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              models:
                type: array
                items:
                  description: |-
                    The commit of a model that the pods of a worker have downloaded from a model hub.

                    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
                    cache. The hub may have a newer commit.
                  type: object
                  properties:
                    worker:
                      type: string
                    url:
                      type: string
                    commit:
                      type: string
                    hubUnreachable:
                      type: boolean
                  required:
                  - worker
                  - url
                  - commit
              conditions:
                type: array
                items:
                  description: A condition of a service. The types are Pending, Running
                    and Failed. A service can recover from Failed.
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                  required:
                  - type
                  - status
              metrics:
                type: array
                items:
                  description: A key-value pair.
                  type: object
                  properties:
                    key:
                      type: string
                      minLength: 1
                    value:
                      type: string
                  required:
                  - key
                  - value
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: reidjobs.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: ReidJob
    listKind: ReidJobList
    plural: reidjobs
    singular: reidjob
    categories:
    - sedna
    shortNames:
    - reid
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Phase
      type: string
      jsonPath: .status.phase
    - name: Reason
      type: string
      jsonPath: .status.reason
    - name: Active
      type: integer
      jsonPath: .status.active
    - name: Succeeded
      type: integer
      jsonPath: .status.succeeded
    - name: Failed
      type: integer
      jsonPath: .status.failed
    - name: Message
      type: string
      jsonPath: .status.message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A job that re-identifies objects.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: The worker that re-identifies objects, described by the fields
              of a Kubernetes Job.
            type: object
            properties:
              template:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                properties:
                  metadata:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    properties:
                      labels:
                        type: object
                        nullable: true
                        additionalProperties:
                          type: string
                      annotations:
                        type: object
                        nullable: true
                        additionalProperties:
                          type: string
                      finalizers:
                        type: array
                        items:
                          type: string
                        nullable: true
                  spec:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      containers:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                              maxLength: 63
                              minLength: 1
                            env:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                  value:
                                    type: string
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            ports:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  containerPort:
                                    type: integer
                                    nullable: true
                                  hostPort:
                                    type: integer
                                    nullable: true
                                  protocol:
                                    type: string
                                    nullable: true
                              nullable: true
                            volumeMounts:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  mountPath:
                                    type: string
                                    nullable: true
                              nullable: true
                          required:
                          - name
                        minItems: 1
                      initContainers:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                              maxLength: 63
                              minLength: 1
                            env:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                  value:
                                    type: string
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            ports:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  containerPort:
                                    type: integer
                                    nullable: true
                                  hostPort:
                                    type: integer
                                    nullable: true
                                  protocol:
                                    type: string
                                    nullable: true
                              nullable: true
                            volumeMounts:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  mountPath:
                                    type: string
                                    nullable: true
                              nullable: true
                          required:
                          - name
                        nullable: true
                      volumes:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                      nodeName:
                        type: string
                        nullable: true
                      hostNetwork:
                        type: boolean
                        nullable: true
                      restartPolicy:
                        type: string
                        nullable: true
                      dnsPolicy:
                        type: string
                        nullable: true
                    required:
                    - containers
                required:
                - spec
              completions:
                type: integer
                minimum: 1
                maximum: 1000
                format: int32
              parallelism:
                type: integer
                minimum: 0
                maximum: 1000
                format: int32
              backoffLimit:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              activeDeadlineSeconds:
                type: integer
                minimum: 1
                format: int64
              ttlSecondsAfterFinished:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              backoffLimitPerIndex:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              completionMode:
                type: string
              managedBy:
                type: string
              manualSelector:
                type: boolean
              maxFailedIndexes:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              podFailurePolicy:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podReplacementPolicy:
                type: string
              selector:
                description: A label selector.
                type: object
                properties:
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                  matchExpressions:
                    type: array
                    items:
                      description: A requirement on one label.
                      type: object
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                        values:
                          type: array
                          items:
                            type: string
                      required:
                      - key
                      - operator
              successPolicy:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              suspend:
                type: boolean
              kafkaSupport:
                type: boolean
            required:
            - template
          status:
            description: 'The observed state: the numbers of active, succeeded and
              failed pods.'
            type: object
            properties:
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              active:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              failed:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              reason:
                type: string
                description: Why it does not run, in one word.
              message:
                type: string
                description: Why it does not run, and what to do.
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              models:
                type: array
                items:
                  description: |-
                    The commit of a model that the pods of a worker have downloaded from a model hub.

                    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
                    cache. The hub may have a newer commit.
                  type: object
                  properties:
                    worker:
                      type: string
                    url:
                      type: string
                    commit:
                      type: string
                    hubUnreachable:
                      type: boolean
                  required:
                  - worker
                  - url
                  - commit
              phase:
                enum:
                - Failed
                - Pending
                - Running
                - Succeeded
                type: string
              succeeded:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              completionTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              inputs:
                description: |-
                  The Models and Datasets that all pods of the job's current run use, including pods that are created later.

                  A run is the execution of one version of the job's spec. Changing the spec starts a new run with a different
                  `specHash`.
                type: object
                properties:
                  specHash:
                    type: string
                  objects:
                    type: array
                    items:
                      description: |-
                        A Model or Dataset as it was when the job's workers started.

                        Credentials are removed from the URL. The URL's query string is stored only as a hash, in `queryHash`.
                      type: object
                      properties:
                        kind:
                          enum:
                          - Dataset
                          - Model
                          type: string
                        name:
                          type: string
                        url:
                          type: string
                          minLength: 1
                          description: A path on the node, or an s3, http, https or
                            hf URL.
                        queryHash:
                          type: string
                        format:
                          type: string
                        credentialName:
                          type: string
                        nodeName:
                          type: string
                        commit:
                          type: string
                          pattern: ^[0-9a-f]{40}$
                      required:
                      - kind
                      - name
                      - url
                required:
                - specHash
                - objects
              conditions:
                type: array
                items:
                  description: 'A condition of a job. Types: Pending, Running, Suspended,
                    Completed, Failed, SpecChanged.'
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                    data:
                      type: string
                  required:
                  - type
                  - status
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: videoanalyticsjobs.sedna.io
  annotations:
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  group: sedna.io
  names:
    kind: VideoAnalyticsJob
    listKind: VideoAnalyticsJobList
    plural: videoanalyticsjobs
    singular: videoanalyticsjob
    categories:
    - sedna
    shortNames:
    - va
  scope: Namespaced
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Phase
      type: string
      jsonPath: .status.phase
    - name: Reason
      type: string
      jsonPath: .status.reason
    - name: Active
      type: integer
      jsonPath: .status.active
    - name: Succeeded
      type: integer
      jsonPath: .status.succeeded
    - name: Failed
      type: integer
      jsonPath: .status.failed
    - name: Message
      type: string
      jsonPath: .status.message
      priority: 1
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: A job that detects objects in a video.
        type: object
        properties:
          metadata:
            type: object
          spec:
            description: The model, and the worker that uses it.
            type: object
            properties:
              template:
                type: object
                x-kubernetes-preserve-unknown-fields: true
                properties:
                  metadata:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    nullable: true
                    properties:
                      labels:
                        type: object
                        nullable: true
                        additionalProperties:
                          type: string
                      annotations:
                        type: object
                        nullable: true
                        additionalProperties:
                          type: string
                      finalizers:
                        type: array
                        items:
                          type: string
                        nullable: true
                  spec:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    properties:
                      containers:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                              maxLength: 63
                              minLength: 1
                            env:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                  value:
                                    type: string
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            ports:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  containerPort:
                                    type: integer
                                    nullable: true
                                  hostPort:
                                    type: integer
                                    nullable: true
                                  protocol:
                                    type: string
                                    nullable: true
                              nullable: true
                            volumeMounts:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  mountPath:
                                    type: string
                                    nullable: true
                              nullable: true
                          required:
                          - name
                        minItems: 1
                      initContainers:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            name:
                              type: string
                              maxLength: 63
                              minLength: 1
                            env:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  name:
                                    type: string
                                    minLength: 1
                                  value:
                                    type: string
                                    nullable: true
                                required:
                                - name
                              nullable: true
                            ports:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  containerPort:
                                    type: integer
                                    nullable: true
                                  hostPort:
                                    type: integer
                                    nullable: true
                                  protocol:
                                    type: string
                                    nullable: true
                              nullable: true
                            volumeMounts:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                properties:
                                  mountPath:
                                    type: string
                                    nullable: true
                              nullable: true
                          required:
                          - name
                        nullable: true
                      volumes:
                        type: array
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        nullable: true
                      nodeName:
                        type: string
                        nullable: true
                      hostNetwork:
                        type: boolean
                        nullable: true
                      restartPolicy:
                        type: string
                        nullable: true
                      dnsPolicy:
                        type: string
                        nullable: true
                    required:
                    - containers
                required:
                - spec
              completions:
                type: integer
                minimum: 1
                maximum: 1000
                format: int32
              parallelism:
                type: integer
                minimum: 0
                maximum: 1000
                format: int32
              backoffLimit:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              activeDeadlineSeconds:
                type: integer
                minimum: 1
                format: int64
              ttlSecondsAfterFinished:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              backoffLimitPerIndex:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              completionMode:
                type: string
              managedBy:
                type: string
              manualSelector:
                type: boolean
              maxFailedIndexes:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              podFailurePolicy:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podReplacementPolicy:
                type: string
              selector:
                description: A label selector.
                type: object
                properties:
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                  matchExpressions:
                    type: array
                    items:
                      description: A requirement on one label.
                      type: object
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                        values:
                          type: array
                          items:
                            type: string
                      required:
                      - key
                      - operator
              successPolicy:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              suspend:
                type: boolean
              model:
                description: The name of another object in the same namespace.
                type: object
                properties:
                  name:
                    type: string
                    maxLength: 253
                    minLength: 1
                required:
                - name
              kafkaSupport:
                type: boolean
            required:
            - template
            - model
          status:
            description: 'The observed state: the numbers of active, succeeded and
              failed pods.'
            type: object
            properties:
              startTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              active:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              failed:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              reason:
                type: string
                description: Why it does not run, in one word.
              message:
                type: string
                description: Why it does not run, and what to do.
              observedGeneration:
                type: integer
                minimum: 0
                format: int64
              models:
                type: array
                items:
                  description: |-
                    The commit of a model that the pods of a worker have downloaded from a model hub.

                    If `hubUnreachable` is true, the hub could not be reached, so the pods use an earlier download from their node's
                    cache. The hub may have a newer commit.
                  type: object
                  properties:
                    worker:
                      type: string
                    url:
                      type: string
                    commit:
                      type: string
                    hubUnreachable:
                      type: boolean
                  required:
                  - worker
                  - url
                  - commit
              phase:
                enum:
                - Failed
                - Pending
                - Running
                - Succeeded
                type: string
              succeeded:
                type: integer
                minimum: 0
                maximum: 2147483647
                format: int32
              completionTime:
                type: string
                format: date-time
                minItems: 1
                maxItems: 0
              inputs:
                description: |-
                  The Models and Datasets that all pods of the job's current run use, including pods that are created later.

                  A run is the execution of one version of the job's spec. Changing the spec starts a new run with a different
                  `specHash`.
                type: object
                properties:
                  specHash:
                    type: string
                  objects:
                    type: array
                    items:
                      description: |-
                        A Model or Dataset as it was when the job's workers started.

                        Credentials are removed from the URL. The URL's query string is stored only as a hash, in `queryHash`.
                      type: object
                      properties:
                        kind:
                          enum:
                          - Dataset
                          - Model
                          type: string
                        name:
                          type: string
                        url:
                          type: string
                          minLength: 1
                          description: A path on the node, or an s3, http, https or
                            hf URL.
                        queryHash:
                          type: string
                        format:
                          type: string
                        credentialName:
                          type: string
                        nodeName:
                          type: string
                        commit:
                          type: string
                          pattern: ^[0-9a-f]{40}$
                      required:
                      - kind
                      - name
                      - url
                required:
                - specHash
                - objects
              conditions:
                type: array
                items:
                  description: 'A condition of a job. Types: Pending, Running, Suspended,
                    Completed, Failed, SpecChanged.'
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      type: string
                    lastHeartbeatTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    lastTransitionTime:
                      type: string
                      format: date-time
                      minItems: 1
                      maxItems: 0
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      minimum: 0
                      format: int64
                    data:
                      type: string
                  required:
                  - type
                  - status
            default:
              observedGeneration: 0
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec

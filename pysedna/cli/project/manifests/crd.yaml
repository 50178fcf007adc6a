---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: backupplans.example.com
spec:
  group: example.com
  names:
    kind: BackupPlan
    listKind: BackupPlanList
    plural: backupplans
    singular: backupplan
  scope: Namespaced
  versions:
  - name: v1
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
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: Archives a volume every few hours.
        type: object
        properties:
          metadata:
            type: object
          spec:
            type: object
            properties:
              volume:
                type: string
                description: The name of a PersistentVolumeClaim.
              hours:
                type: integer
                minimum: 1
                description: The time between two backups.
                default: 24
              copies:
                type: integer
                minimum: 1
                description: The number of archives to keep.
                default: 7
            required:
            - volume
          status:
            description: The state of an object, as its controller last observed it.
            type: object
            properties:
              conditions:
                type: array
                items:
                  description: One aspect of the state of an object.
                  type: object
                  properties:
                    type:
                      type: string
                      description: The aspect, in CamelCase, such as Ready.
                    status:
                      enum:
                      - 'False'
                      - 'True'
                      - Unknown
                      description: Whether the condition holds.
                      type: string
                    reason:
                      type: string
                      description: The cause of the status, as a CamelCase word for
                        programs.
                    message:
                      type: string
                      description: The cause of the status, for people.
                    observedGeneration:
                      type: integer
                      description: The metadata.generation that the condition is based
                        on.
                    lastTransitionTime:
                      type: string
                      pattern: ^([1-9]\d{3}|0[1-9]\d\d|00[1-9]\d|000[1-9])-\d\d-\d\dT([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$
                      format: date-time
                      description: When the status last changed.
                      minItems: 1
                      maxItems: 0
                  required:
                  - type
                  - status
                  - reason
                  - message
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - type
                description: At most one condition per type.
              observedGeneration:
                type: integer
                description: The metadata.generation that the status is based on.
          apiVersion:
            type: string
          kind:
            type: string
        required:
        - spec

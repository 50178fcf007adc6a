# Allows the agent to evict pods. RBAC cannot limit that to the pods of its own node, so an admission policy does.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: pysedna-qrm-eviction
spec:
  failurePolicy: Fail
  # An Eviction has only the name of its pod. So the pods of its namespace are the parameters, one at a time.
  paramKind:
    apiVersion: v1
    kind: Pod
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods/eviction]
        operations: [CREATE]
  matchConditions:
    - name: by-the-agent
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:pysedna-qrm'
    - name: of-this-pod
      expression: params.metadata.name == request.name
  validations:
    # The token that the kubelet mounts into a pod names the pod's node.
    - expression: >-
        params.spec.?nodeName.orValue('') in
        request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([])
      message: the agent may only evict the pods of its own node
      reason: Forbidden
    - expression: >-
        params.spec.?priority.orValue(0) < 2000000000 &&
        !params.metadata.?annotations[?'kubernetes.io/config.mirror'].hasValue()
      message: the agent may not evict critical or static pods
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: pysedna-qrm-eviction
spec:
  policyName: pysedna-qrm-eviction
  validationActions: [Deny]
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow # a namespace without pods: the answer is 404, as usual
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pysedna-qrm-eviction
rules:
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pysedna-qrm-eviction
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pysedna-qrm-eviction
subjects:
  - kind: ServiceAccount
    name: pysedna-qrm
    namespace: kube-system

# The agent that makes the kernel of each node follow the priorities of pods (docs/qrm/oom-priority.md).
apiVersion: v1
kind: ServiceAccount
metadata:
  name: pysedna-qrm
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: pysedna-qrm
rules:
  # The agent requests the pods of its node only, but RBAC cannot express that (docs/qrm/reference.md).
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch] # limited by the policy below
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: pysedna-qrm-events
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [events]
        operations: [CREATE, UPDATE]
  matchConditions:
    - name: by-the-agent # change this too if you rename or move the account
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:pysedna-qrm'
  variables:
    # The token that the kubelet mounts into a pod names the pod's node.
    - name: nodes
      expression: request.userInfo.?extra[?'authentication.kubernetes.io/node-name'].orValue([])
  validations:
    - expression: >-
        [object, oldObject].all(event, event == null || (
          event.?source.?component.orValue('') == 'pysedna-qrm' &&
          event.?reportingComponent.orValue('') == 'pysedna-qrm' &&
          event.?source.?host.orValue('') in variables.nodes &&
          event.?reportingInstance.orValue('') in variables.nodes))
      message: the agent may only write Events that name it and its own node as their source
      reason: Forbidden
    - expression: object.involvedObject.?kind.orValue('') == 'Pod' && !has(object.metadata.finalizers)
      message: the agent may only write Events about pods, without finalizers
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: pysedna-qrm-events
spec:
  policyName: pysedna-qrm-events
  validationActions: [Deny]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: pysedna-qrm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: pysedna-qrm
subjects:
  - kind: ServiceAccount
    name: pysedna-qrm
    namespace: kube-system
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: pysedna-qrm
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app: pysedna-qrm
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 25% # an offline node counts, so the default of 1 would let it block every upgrade
  template:
    metadata:
      labels:
        app: pysedna-qrm
    spec:
      serviceAccountName: pysedna-qrm
      priorityClassName: system-node-critical
      hostPID: true # to change the oom_score_adj of other pods' processes
      tolerations:
        - operator: Exists
      containers:
        - name: agent
          image: pysedna:0.1.0
          command: [pysedna, qrm]
          args: [--http, ":8080"]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: QRM_CEILINGS
              valueFrom:
                configMapKeyRef:
                  name: pysedna-qrm-ceilings
                  key: ceilings
                  optional: true
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 30
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
          resources:
            requests:
              cpu: 20m
              memory: 128Mi
            limits:
              memory: 256Mi
          securityContext:
            runAsUser: 0
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            seccompProfile:
              type: RuntimeDefault # allows bpf, perf_event_open and syslog only with the capabilities below
            capabilities:
              drop: [ALL]
              add:
                - SYS_RESOURCE # decrease oom_score_adj, which protects a pod; lock the agent in memory
                - DAC_OVERRIDE # change processes of other users
                - BPF # notice kills at once
                - PERFMON # the same
                - SYSLOG # learn whose memory limit was reached
                - SYS_NICE # run before the process that fills the memory
          volumeMounts:
            - name: cgroup
              mountPath: /sys/fs/cgroup
      volumes:
        - name: cgroup
          hostPath:
            path: /sys/fs/cgroup

# The manager, with a standby. It needs the Sedna kinds and deploy/rbac.yaml; deploy/kustomization.yaml has them all.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pysedna-manager
  namespace: pysedna-system
spec:
  replicas: 2
  selector:
    matchLabels:
      app: pysedna-manager
  template:
    metadata:
      labels:
        app: pysedna-manager
    spec:
      serviceAccountName: pysedna-manager
      # The manager gives its workers 30 s to finish, and then writes the last events.
      terminationGracePeriodSeconds: 45
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - key: node-role.kubernetes.io/edge
                    operator: DoesNotExist
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: pysedna-manager
      containers:
        - name: manager
          image: pysedna:0.1.0
          args: [manager, "--http=:8080", "--reserved-account=$(NAMESPACE):$(ACCOUNT)"]
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ACCOUNT
              valueFrom:
                fieldRef:
                  fieldPath: spec.serviceAccountName
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault

# The webhook that rejects pods with an invalid oom_priority. Its certificate and the ValidatingWebhookConfiguration
# are printed by `pysedna webhook --print-config` (docs/qrm/oom-priority.md).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pysedna-webhook
  namespace: kube-system
spec:
  replicas: 2
  selector:
    matchLabels:
      app: pysedna-webhook
  template:
    metadata:
      labels:
        app: pysedna-webhook
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-cluster-critical
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: pysedna-webhook
      containers:
        - name: webhook
          image: pysedna:0.1.0
          args:
            - webhook
            - --certificate=/certificate/tls.crt
            - --key=/certificate/tls.key
            - --http=:8080
          env:
            - name: QRM_CEILINGS
              valueFrom:
                configMapKeyRef:
                  name: pysedna-qrm-ceilings
                  key: ceilings
                  optional: true
          ports:
            - name: https
              containerPort: 8443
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
          lifecycle:
            preStop:
              sleep:
                seconds: 5 # until no API server sends new connections here
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
            limits:
              memory: 256Mi # the largest review can take about 100 MiB
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: certificate
              mountPath: /certificate
              readOnly: true
      volumes:
        - name: certificate
          secret:
            secretName: pysedna-webhook
---
apiVersion: v1
kind: Service
metadata:
  name: pysedna-webhook
  namespace: kube-system
spec:
  selector:
    app: pysedna-webhook
  ports:
    - port: 443
      targetPort: https

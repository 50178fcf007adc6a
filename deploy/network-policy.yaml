# Without it, every pod of the cluster can read the metrics. The node of the pod can always connect, so probes and
# `kubectl port-forward` work.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pysedna-manager
  namespace: pysedna-system
spec:
  podSelector:
    matchLabels:
      app: pysedna-manager
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring # where Prometheus runs
      ports:
        - port: http
          protocol: TCP

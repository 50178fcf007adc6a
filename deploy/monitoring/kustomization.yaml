# For the Prometheus Operator, and a Grafana that loads dashboards from ConfigMaps with the label grafana_dashboard.
# Apply with: kubectl apply -k deploy/monitoring
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: pysedna-system # where the manager runs
resources:
  - pod-monitor.yaml
  - alerts.yaml
configMapGenerator:
  - name: pysedna-dashboard
    files: [dashboard.json]
    options:
      disableNameSuffixHash: true
      labels:
        grafana_dashboard: "1"

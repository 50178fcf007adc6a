# OOM priorities (docs/qrm/oom-priority.md). Edit this file, then: kubectl apply -k deploy/qrm
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - agent.yaml
components:
  # - webhook # reject pods with a priority that is not allowed
  # - map # also write the priorities to a pinned BPF map
images:
  - name: pysedna
    newName: pysedna # for example registry.example.com/pysedna

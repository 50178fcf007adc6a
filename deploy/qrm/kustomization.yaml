# OOM priorities (docs/qrm/oom-priority.md). First build and push the image of deploy/Dockerfile, and put its name into
# `images` below. Then set the ceilings, choose the components, and run: kubectl apply -k deploy/qrm
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - agent.yaml
components:
  # - eviction # evict the least important pod before the kubelet chooses another one
  # - webhook # reject pods with a priority that is not allowed
  # - map # use a BPF map where the kernel has the hook for it
  # - hook-module # with map, if a kernel module provides the hook; grants CAP_SYS_ADMIN
  # - memory-plugin # experimental: replace Katalyst's memory plugin; read docs/qrm/katalyst.md first
configMapGenerator:
  - name: pysedna-qrm-ceilings
    namespace: kube-system
    options:
      labels: {app: pysedna-qrm} # each edit leaves a ConfigMap behind, which the uninstallation finds by this label
    literals:
      # The highest priority in each namespace, for the agent and the webhook. Add entries such as shop=199.
      - ceilings=kube-system=300 *=0
images:
  - name: pysedna
    newName: pysedna # for example registry.example.com/pysedna

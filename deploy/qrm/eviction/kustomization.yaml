# Makes the agent evict the least important pod when memory is low, before the kubelet evicts a more important one.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rights.yaml
patches:
  - target:
      kind: DaemonSet
      name: pysedna-qrm
    # Keep the value well above the kubelet's thresholds for memory.available; its default is 100Mi.
    # It is a variable, not an argument, so that `pysedna qrm explain` in the same container knows it too.
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: QRM_EVICT_BELOW, value: 250Mi}

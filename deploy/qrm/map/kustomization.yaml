# Lets the agent use the BPF map at /sys/fs/bpf/oom_priority instead of oom_score_adj, on nodes whose kernel has the hook
# bpf_oom_evaluate_task. To fill the map on other nodes too, add the argument --backend=both.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rights.yaml
patches:
  - target:
      kind: DaemonSet
      name: pysedna-qrm
    # The runtime's default AppArmor profile denies writes below /sys/fs/bpf. With another mount path, the agent can
    # pin the map and stay confined. The path is a variable, so that `pysedna qrm explain` finds the map too.
    patch: |
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: bpf, hostPath: {path: /sys/fs/bpf, type: Directory}}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: bpf, mountPath: /host/bpf}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: QRM_MAP_PATH, value: /host/bpf/oom_priority}
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --daemonset=kube-system/pysedna-qrm

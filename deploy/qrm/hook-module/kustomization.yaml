# Lets the agent attach to a hook that a kernel module provides. Linux gives out a module's BTF object only to a process
# with CAP_SYS_ADMIN, which amounts to root on the node. A hook that is built into the kernel does not need this.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: DaemonSet
      name: pysedna-qrm
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/securityContext/capabilities/add/-
        value: SYS_ADMIN

# Adds Sedna's knowledge base, which only lifelong learning needs. See "The knowledge base" in docs/sedna/deploying.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - server.yaml
  - network-policy.yaml
images:
  - {name: kubeedge/sedna-kb, newTag: v0.7.0}
patches:
  - target: {kind: Deployment, name: pysedna-manager}
    patch: |- # the last occurrence of an option counts
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --knowledge-base-server=http://sedna-kb.$(NAMESPACE):9020

# The cluster of ../kubernetes with TLS, users and a home; see docs/reference/kubernetes.md.
# Create the secrets fingerpost-nats, fingerpost-events, fingerpost-tls and fingerpost-users first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../kubernetes
configMapGenerator:
  - name: fingerpost
    behavior: replace
    files: [router.yaml]
patches:
  - path: statefulset.yaml
  - path: services.yaml
  - target: {kind: NetworkPolicy, name: fingerpost}
    patch: |
      - {op: add, path: /spec/ingress/1/ports/-, value: {port: manage}}
  # The relay is off, and its balancer speaks no TLS.
  - target: {name: fingerpost-relay}
    patch: |
      $patch: delete
      apiVersion: v1
      kind: Any
      metadata: {name: fingerpost-relay}

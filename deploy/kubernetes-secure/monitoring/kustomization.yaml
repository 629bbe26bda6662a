# ../../kubernetes-monitoring for routers that serve HTTPS.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../kubernetes-monitoring
patches:
  - target: {kind: ServiceMonitor, name: fingerpost}
    patch: |
      - {op: add, path: /spec/endpoints/0/scheme, value: https}
      - op: add
        path: /spec/endpoints/0/tlsConfig
        value:
          serverName: fingerpost
          ca: {secret: {name: fingerpost-tls, key: ca.crt}}

# Lets Prometheus reach the routers' HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fingerpost-monitoring
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: fingerpost}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring} # the namespace of your Prometheus
          podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
      ports: [{port: http}]

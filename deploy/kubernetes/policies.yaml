# Two of the three members are a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fingerpost
  labels: {app.kubernetes.io/name: fingerpost}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: fingerpost}
---
# Only members reach NATS. AMQP and Rembus clients need no login, so only this namespace reaches the other ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fingerpost
  labels: {app.kubernetes.io/name: fingerpost}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: fingerpost}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: fingerpost}
      ports: [{port: nats}]
    - from: # add the namespaces of other clients, and that of Prometheus
        - podSelector: {}
      ports: [{port: amqp}, {port: rembus}, {port: http}]

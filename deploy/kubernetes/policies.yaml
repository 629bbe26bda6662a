# "make manifests" generates this file from the Helm chart.
# Only members reach NATS. Clients may need no login, so only chosen namespaces reach the other ports.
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
    - from:
        - podSelector: {}
      ports: [{port: amqp}, {port: rembus}, {port: http}]
---
# The log needs a majority of the members.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fingerpost
  labels: {app.kubernetes.io/name: fingerpost}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: fingerpost}

{{- $name := include "fingerpost.name" . }}
{{- $labels := include "fingerpost.labels" . -}}
# The log needs a majority of the members.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $labels }}
---
# Only members reach NATS. Clients may need no login, so only chosen namespaces reach the other ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ $labels }}
      ports: [{port: nats}]
    - from:
        {{- include "fingerpost.clients" . | nindent 8 }}
      ports: [{port: amqp}, {{ if include "fingerpost.rembusPort" . }}{port: rembus}, {{ end }}{port: http}{{ if include "fingerpost.managePort" . }}, {port: manage}{{ end }}]

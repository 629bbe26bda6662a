{{- if .Values.monitoring.enabled }}
{{- $name := include "fingerpost.name" . }}
{{- $labels := include "fingerpost.labels" . -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "fingerpost.monitoringLabels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{ $labels }}
  endpoints:
    - port: http
      interval: 15s
      {{- with .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      {{- end }}
      relabelings:
        # One Service, so that each pod is scraped once. Its name becomes the job, which the alerts expect.
        - {action: keep, sourceLabels: [__meta_kubernetes_service_name], regex: {{ $name }}}
        # Unlike its IP address, a pod's name survives a restart.
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "fingerpost.monitoringLabels" . | nindent 4 }}
spec:
  {{- include "fingerpost.alerts" . | nindent 2 }}
---
# Lets Prometheus reach the routers' HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-monitoring
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector: # the namespace of your Prometheus
            matchLabels: {kubernetes.io/metadata.name: {{ quote .Values.monitoring.namespace }}}
          podSelector:
            matchLabels: {app.kubernetes.io/name: prometheus}
      ports: [{port: http}]
{{- end }}

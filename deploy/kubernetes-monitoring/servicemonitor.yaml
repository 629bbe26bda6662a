apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: fingerpost
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: fingerpost}
  endpoints:
    - port: http
      interval: 15s
      relabelings:
        # One Service, so that each pod is scraped once. Its name becomes the job, which the alerts expect.
        - {action: keep, sourceLabels: [__meta_kubernetes_service_name], regex: fingerpost}
        # Unlike its IP address, a pod's name survives a restart.
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}

# Scraping and alerts by the Prometheus Operator; see docs/reference/kubernetes.md. Apply it in the routers' namespace.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - servicemonitor.yaml
  - prometheusrule.yaml
  - networkpolicy.yaml
labels:
  - pairs:
      app.kubernetes.io/name: fingerpost
      release: kube-prometheus-stack # what your Prometheus's serviceMonitorSelector and ruleSelector ask for

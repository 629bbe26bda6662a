{{- if .Values.relay.secretName }}
{{- if .Values.tls.secretName }}
{{- fail "relay.secretName cannot be combined with tls.secretName, because the relay's balancer speaks no TLS: set config.relay.keys instead, and run a balancer of your own" }}
{{- end }}
{{- $name := include "fingerpost.name" . }}
{{- $labels := include "fingerpost.relayLabels" . }}
{{- $config := include "fingerpost.haproxy" . -}}
# The relay's servers and clients connect to ws://{{ $name }}-relay:8080. A Service cannot choose a
# member by the path, so HAProxy does; see docs/guides/load-balancer.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-relay
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
data:
  haproxy.cfg: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-relay
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  replicas: 1 # Two would not share their choices.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ merge (dict "checksum/config" (sha256sum $config)) (default dict .Values.podAnnotations) | toJson }}
    spec:
      {{- include "fingerpost.placement" . }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: haproxy
          image: {{ .Values.relay.image }}
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: MEMBERS # HAProxy uses no search domains.
              value: {{ $name }}-members.$(NAMESPACE).svc.{{ .Values.relay.clusterDomain }}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            tcpSocket: {port: http}
          resources:
            requests: {cpu: 50m, memory: 256Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /usr/local/etc/haproxy, readOnly: true}
      volumes:
        - name: config
          configMap: {name: {{ $name }}-relay}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-relay
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# The balancer admits the same namespaces as the routers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-relay
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- include "fingerpost.clients" . | nindent 8 }}
      ports: [{port: http}]
{{- end }}

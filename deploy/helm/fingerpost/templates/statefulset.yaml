{{- $name := include "fingerpost.name" . }}
{{- $labels := include "fingerpost.labels" . }}
{{- $scheme := include "fingerpost.scheme" . }}
{{- $port := include "fingerpost.port" . }}
{{- $managePort := include "fingerpost.managePort" . }}
{{- $tls := .Values.tls.secretName }}
{{- $probe := ternary "port: http" "port: http, scheme: HTTPS" (empty $tls) }}
{{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080" }}
{{- if $tls }}
{{- $_ := set $annotations "prometheus.io/scheme" "https" }}
{{- end }}
{{- range $key, $value := .Values.podAnnotations }}
{{- if eq $key "router.yaml" }}
{{- fail "podAnnotations cannot set router.yaml, which holds the routers' configuration: use config" }}
{{- end }}
{{- $_ := set $annotations $key $value }}
{{- end }}
{{- /* Each of these secrets is mounted at /etc/fingerpost-KEY. */}}
{{- $secrets := dict
  "nats" (.Values.nats.secretName | default (print $name "-nats"))
  "events" (.Values.events.secretName | default (print $name "-events")) }}
{{- range $key := list "tls" "users" "relay" "join" }}
{{- with (index $.Values $key | default dict).secretName }}
{{- $_ := set $secrets $key . }}
{{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ .Values.members }}
  podManagementPolicy: Parallel # the log needs a majority, so no pod waits for another to start
  # In a rolling update, a member gets this long to catch up before the next one stops.
  # That needs Kubernetes 1.34 or later: older versions ignore it with Parallel.
  minReadySeconds: 20
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        {{- toYaml $annotations | nindent 8 }}
        {{- /*
        The configuration is part of the pod, so a pod that a rollout has not reached keeps its own,
        even if its container restarts. Helm would overwrite or delete a ConfigMap at once.
        */}}
        router.yaml: |
          {{- include "fingerpost.config" . | nindent 10 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would begin with FINGERPOST_, like the router's own
      terminationGracePeriodSeconds: {{ include "fingerpost.gracePeriod" . }} # more than preStop, shutdownSpread and shutdownGrace together
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- include "fingerpost.placement" . }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- /* Without a labelSelector, a constraint would count no pod. */}}
        {{- $selector := dict "labelSelector" (dict "matchLabels" (fromYaml $labels)) }}
        {{- range . }}
        - {{ if hasKey . "labelSelector" }}{{ toJson . }}{{ else }}{{ merge (deepCopy .) $selector | toJson }}{{ end }}
        {{- end }}
      {{- end }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ $labels }}
      containers:
        - name: router
          image: "{{ include "fingerpost.image" . }}"
          imagePullPolicy: IfNotPresent
          args: [--config, /etc/fingerpost/router.yaml]
          env:
            - name: FINGERPOST_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: FINGERPOST_ADVERTISE
              value: {{ $scheme }}://$(FINGERPOST_NAME).{{ $name }}-members:{{ $managePort | default $port }}
            - name: GOMEMLIMIT # leaves space for the table and NATS, which limits.memory does not count
              value: {{ include "fingerpost.goMemory" . }}MiB
            {{- with $managePort }}
            - name: ROUTECTL_URL # for kubectl exec
              value: {{ $scheme }}://localhost:{{ . }}
            {{- end }}
            {{- if $tls }}
            - name: ROUTECTL_CA
              value: /etc/fingerpost-tls/ca.crt
            {{- end }}
          ports:
            - {name: amqp, containerPort: {{ $port }}}
            {{- with $managePort }}
            - {name: manage, containerPort: {{ . }}}
            {{- end }}
            {{- with include "fingerpost.rembusPort" . }}
            - {name: rembus, containerPort: {{ . }}}
            {{- end }}
            - {name: http, containerPort: 8080}
            - {name: nats, containerPort: 6222}
          startupProbe: # a large table takes a while to load
            httpGet: {path: /healthz, {{ $probe }}}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, {{ $probe }}}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, {{ $probe }}}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop: # the Service stops sending new clients before the listeners close
              sleep: {seconds: 5}
          {{- /* Helm prints no notes for a dependency, or with helm template. */}}
          {{- with include "fingerpost.memoryWarning" . }}
          # {{ . }}
          {{- end }}
          resources:
            {{- $resources := deepCopy .Values.resources }}
            {{- merge $resources (dict "requests" (pick $resources.limits "memory")) | toYaml | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/fingerpost, readOnly: true}
            {{- range $key, $_ := $secrets }}
            - {name: {{ $key }}, mountPath: /etc/fingerpost-{{ $key }}, readOnly: true}
            {{- end }}
            {{- if .Values.users.secretName }}
            - {name: rembus, mountPath: /etc/fingerpost-rembus, readOnly: true}
            {{- end }}
            {{- range $i, $secret := .Values.extraSecrets }}
            - {name: extra-{{ $i }}, mountPath: /etc/fingerpost-secrets/{{ $secret }}, readOnly: true}
            {{- end }}
            - {name: state, mountPath: /var/lib/fingerpost}
            - {name: spool, mountPath: /tmp}
      volumes: # The router reads secrets as a member of fsGroup.
        - name: config
          downwardAPI: {items: [{path: router.yaml, fieldRef: {fieldPath: "metadata.annotations['router.yaml']"}}]}
        {{- range $key, $secret := $secrets }}
        - name: {{ $key }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}
        {{- if .Values.users.secretName }}
        - name: rembus # Without the secret, no Rembus component gets in.
          secret: {secretName: {{ $name }}-rembus, defaultMode: 0440, optional: true}
        {{- end }}
        {{- range $i, $secret := .Values.extraSecrets }}
        - name: extra-{{ $i }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}
        - name: spool
          emptyDir: {sizeLimit: {{ include "fingerpost.spoolSize" . }}} # more than limits.spool
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}

{{/* router.yaml: the chart's own keys, and those of the value config. */}}
{{- define "fingerpost.config" -}}
{{- if .Values.config }}
{{- $own := include "fingerpost.ownConfig" . | fromYaml }}
{{- $config := mergeOverwrite (deepCopy $own) (deepCopy .Values.config) }}
{{- if and $own.hops (hasKey .Values.config "hops") }}
{{- $home := first $own.hops }}
{{- $others := list }}
{{- range .Values.config.hops }}
{{- if eq .url $home.url }}
{{- $home = mergeOverwrite $home . }}
{{- else }}
{{- $others = append $others . }}
{{- end }}
{{- end }}
{{- $_ := set $config "hops" (prepend $others $home) }}
{{- end }}
{{- toYaml $config }}
{{- else }}
{{- include "fingerpost.ownConfig" . }}
{{- end }}
{{- end }}

{{- define "fingerpost.ownConfig" -}}
{{- $name := include "fingerpost.name" . }}
{{- $scheme := include "fingerpost.scheme" . }}
{{- $tls := .Values.tls.secretName }}
{{- $users := .Values.users.secretName }}
{{- $home := .Values.home }}
{{- if and $home.ca (not (hasPrefix "amqps:" $home.url)) }}
{{- fail "home.ca verifies a broker with TLS: set home.url to amqps://HOST:PORT, or remove home.ca" }}
{{- end }}
{{- if and $home.url (or (not $tls) (hasPrefix "amqp:" $home.url)) }}
{{- $isChosen := false }}
{{- range (.Values.config | default dict).hops }}
{{- $isChosen = or $isChosen (and (eq .url $home.url) .allowInsecurePlain) }}
{{- end }}
{{- if not $isChosen }}
{{- fail "the passwords for home.url would cross the network in clear: set tls.secretName and an amqps:// home.url, or accept that with an entry in config.hops that has the home's url and allowInsecurePlain: true" }}
{{- end }}
{{- end }}
{{- $certificate := "cert: /etc/fingerpost-tls/tls.crt, key: /etc/fingerpost-tls/tls.key" }}
{{- $logins := ternary "[SCRAM-SHA-256]" "[SCRAM-SHA-256, PLAIN]" (empty $tls) -}}
# The StatefulSet gives each pod its name and advertised address in the environment.
{{- if $users }}
users: /etc/fingerpost-users/users.yaml
trustLoopback: false # sidecars and port-forward come from loopback
{{- end }}
listeners:
  - url: "{{ $scheme }}://0.0.0.0:{{ include "fingerpost.port" . }}" # for applications
    {{- if $tls }}
    tls: { {{- $certificate -}} }
    {{- end }}
    {{- if $home.url }}
    home: MAIN # The broker there checks their logins.
    otherProtocols: home
    {{- if $users }}
    sasl: [PLAIN]
    {{- end }}
    {{- if not $tls }}
    allowInsecurePlain: true
    {{- end }}
    {{- else if $users }}
    sasl: {{ $logins }}
    {{- end }}
  {{- with include "fingerpost.managePort" . }}
  - url: "{{ $scheme }}://0.0.0.0:{{ . }}" # for routectl and the other members
    {{- if $tls }}
    tls: { {{- $certificate -}} }
    {{- end }}
    {{- if $users }}
    sasl: {{ $logins }}
    {{- end }}
  {{- end }}
  - url: "rembus+ws{{ if $tls }}s{{ end }}://0.0.0.0:8338"
    {{- if $tls }}
    tls: { {{- $certificate -}} }
    {{- end }}
http:
  listen: "0.0.0.0:8080"
  {{- if $tls }}
  tls: { {{- $certificate -}} }
  {{- end }}
  {{- if $users }}
  sasl: {{ $logins }}
  {{- end }}
{{- if $users }}
mesh:
  authenticated: true
  keys: /etc/fingerpost-rembus # the components' public keys
{{- end }}
events:
  tokens: /etc/fingerpost-events/tokens.yaml
{{- if .Values.relay.secretName }}
relay:
  keys: /etc/fingerpost-relay/keys.json
{{- end }}
{{- if $home.url }}
hops:
  - url: {{ quote $home.url }} # your broker
    login: client
    {{- with $home.ca }}
    ca: {{ . }}
    {{- end }}
{{- end }}
state: /var/lib/fingerpost/state
shutdownSpread: 10s # see terminationGracePeriodSeconds in the StatefulSet
log: {format: json}
limits:
  memory: {{ div (include "fingerpost.memory" .) 4 }}MiB # for messages; see GOMEMLIMIT in the StatefulSet
cluster:
  name: {{ $name }}
  # A new pod waits this long for the others, whose DNS may give its old address for 30 s.
  forgetAfter: 40s
nats:
  url: embedded
  cluster: "0.0.0.0:6222"
  routes: # Further members are found through these, so scaling restarts no pod.
    {{- range until 3 }}
    - "nats://{{ $name }}-{{ . }}.{{ $name }}-members:6222"
    {{- end }}
  user: fingerpost
  passwordFile: /etc/fingerpost-nats/password
  {{- if $tls }}
  tls: {ca: /etc/fingerpost-tls/ca.crt, {{ $certificate -}} }
  {{- end }}
{{- end }}

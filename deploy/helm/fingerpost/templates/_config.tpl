{{/* router.yaml: the chart's own keys, and those of the value config. */}}
{{- define "fingerpost.config" -}}
{{- if .Values.config }}
{{- $own := include "fingerpost.ownConfig" . | fromYaml }}
{{- $config := mergeOverwrite (deepCopy $own) (deepCopy .Values.config) }}
{{- if and $own.hops (hasKey .Values.config "hops") }}
{{- /* An entry with the url of one of the chart's hops is merged with that hop. */}}
{{- $hops := $own.hops }}
{{- $ownByURL := dict }}
{{- range $own.hops }}
{{- $_ := set $ownByURL .url . }}
{{- end }}
{{- range .Values.config.hops }}
{{- if hasKey $ownByURL .url }}
{{- $_ := mergeOverwrite (get $ownByURL .url) . }}
{{- else }}
{{- $hops = append $hops . }}
{{- end }}
{{- end }}
{{- $_ := set $config "hops" $hops }}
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
{{- include "fingerpost.checkJoin" . }}
{{- $join := .Values.join | default dict }}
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
  {{- if include "fingerpost.rembusPort" . }}
  - url: "rembus+ws{{ if $tls }}s{{ end }}://0.0.0.0:8338"
    {{- if $tls }}
    tls: { {{- $certificate -}} }
    {{- end }}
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
{{- if $join.url }}
join:
  url: {{ quote $join.url }}
  names: {{ toJson $join.names }}
{{- end }}
{{- if or $home.url $join.url }}
hops:
{{- end }}
{{- if $home.url }}
  - url: {{ quote $home.url }} # your broker
    login: client
    {{- with $home.ca }}
    ca: {{ . }}
    {{- end }}
{{- end }}
{{- if $join.url }}
  - url: {{ quote $join.url }} # the hub
    {{- with $join.user }}
    user: {{ quote . }}
    passwordFile: /etc/fingerpost-join/password
    {{- end }}
    {{- with $join.ca }}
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

{{/* Refuses the mistakes in the value join, which would otherwise show only in a pod's log. */}}
{{- define "fingerpost.checkJoin" -}}
{{- $join := .Values.join | default dict }}
{{- if and (not $join.url) (or $join.names $join.user $join.secretName $join.ca) }}
{{- fail "join has no hub: set join.url to amqps://HOST:PORT" }}
{{- end }}
{{- if $join.url }}
{{- if not $join.names }}
{{- fail "the site shares no name with its hub: list the names in join.names" }}
{{- end }}
{{- if ne (empty $join.user) (empty $join.secretName) }}
{{- fail "the login at the hub needs both join.user and join.secretName, the secret with that user's password" }}
{{- end }}
{{- if and $join.ca (not (hasPrefix "amqps:" $join.url)) }}
{{- fail "join.ca verifies a hub with TLS: set join.url to amqps://HOST:PORT, or remove join.ca" }}
{{- end }}
{{- if eq $join.url .Values.home.url }}
{{- fail "join.url and home.url are the same: the hub is another router, and the home is a broker" }}
{{- end }}
{{- $hasOwnListeners := hasKey (.Values.config | default dict) "listeners" }}
{{- range $join.names }}
{{- if and (hasPrefix "topic:" (lower .)) (include "fingerpost.rembusPort" $) (not $hasOwnListeners) }}
{{- fail (printf "join.names has %s, and a site with a Rembus listener cannot share topics: set rembus.enabled to false" .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

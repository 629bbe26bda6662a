{{/*
The name of the StatefulSet, with which all other names begin. A Service's name must begin with a
letter and have no dot, and a StatefulSet's can have 52 characters. A name that has to be changed
for that ends with a hash, so that two releases still differ.
*/}}
{{- define "fingerpost.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-fingerpost") (contains "fingerpost" .Release.Name) }}
{{- if regexMatch "^[a-z][a-z0-9-]{0,51}$" $name }}
{{- $name }}
{{- else }}
{{- print "fingerpost-" .Release.Name | replace "." "-" | trunc 43 }}-{{ sha256sum .Release.Name | trunc 8 }}
{{- end }}
{{- end }}

{{/* The labels of the routers' pods. They are selectors, and so must never change. */}}
{{- define "fingerpost.labels" -}}
{app.kubernetes.io/name: fingerpost, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "fingerpost.relayLabels" -}}
{app.kubernetes.io/name: fingerpost-relay, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{/*
The labels of a resource itself: (list $ SELECTOR). The chart's version is not among a pod's labels,
so that it alone restarts no pod.
*/}}
{{- define "fingerpost.resourceLabels" -}}
{{- $root := first . }}
{{- $chart := print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- last . | trimSuffix "}" }}, app.kubernetes.io/managed-by: {{ $root.Release.Service }}, helm.sh/chart: {{ quote $chart }}}
{{- end }}

{{/* The keys of a pod's spec that choose its node. */}}
{{- define "fingerpost.placement" -}}
{{- range $key := list "nodeSelector" "tolerations" }}
{{- with get $.Values $key }}
{{- dict $key . | toYaml | nindent 6 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "fingerpost.image" -}}
{{- $repository := .Values.image.repository }}
{{- /* A repository that ends with @sha256 takes a digest as its tag. */}}
{{- if regexMatch ":[^/@]*$" $repository }}
{{- fail (printf "image.repository is %s, which ends with a tag or a digest: put that into image.tag" $repository) }}
{{- end }}
{{- $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The peers of a network policy that may connect as clients. */}}
{{- define "fingerpost.clients" -}}
- podSelector: {}
{{- range .Values.clientNamespaces }}
- namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: {{ quote . }}}
{{- end }}
{{- end }}

{{- define "fingerpost.scheme" -}}
{{ if .Values.tls.secretName }}amqps{{ else }}amqp{{ end }}
{{- end }}

{{/* The AMQP port for applications. */}}
{{- define "fingerpost.port" -}}
{{ if .Values.tls.secretName }}5671{{ else }}5672{{ end }}
{{- end }}

{{/*
The AMQP port for routectl and the other members, or nothing if they use that of the applications.
At a listener with a home, $management is the broker's. A cluster with TLS has the port too, so that
it can get a home later without a change of its members' addresses.
*/}}
{{- define "fingerpost.managePort" -}}
{{ if or .Values.home.url .Values.tls.secretName }}5673{{ end }}
{{- end }}

{{/*
The port for Rembus, or nothing if that is off. After an upgrade with --reuse-values, the value rembus
may be missing.
*/}}
{{- define "fingerpost.rembusPort" -}}
{{ if dig "enabled" true (.Values.rembus | default dict) }}8338{{ end }}
{{- end }}

{{/* The memory limit of a router's container, in MiB. */}}
{{- define "fingerpost.memory" -}}
{{- $limit := .Values.resources.limits.memory }}
{{- mul (regexFind "[0-9]+" $limit) (ternary 1024 1 (hasSuffix "Gi" $limit)) }}
{{- end }}

{{/*
The alerts, with the release's job and namespace in each selector. A selector in the file either names
the job, or has a metric that begins with fingerpost_.
*/}}
{{- define "fingerpost.alerts" -}}
{{- $name := include "fingerpost.name" . }}
{{- $scope := printf "job=%q, namespace=%q" $name .Release.Namespace }}
{{- $rules := .Files.Get "files/alerts.yaml" | replace `job="fingerpost"` $scope }}
{{- $rules = regexReplaceAll `\b(fingerpost_\w+)\{` $rules (print "${1}{" $scope ", ") }}
{{- $rules = regexReplaceAll `\b(fingerpost_\w+)([^\w{])` $rules (print "${1}{" $scope "}${2}") }}
{{- $rules | replace "the job fingerpost" (print "the job " $name) | trim }}
{{- end }}

{{- define "fingerpost.monitoringLabels" -}}
{{- $labels := include "fingerpost.resourceLabels" (list . (include "fingerpost.labels" .)) }}
{{- merge (fromYaml $labels) (default dict .Values.monitoring.labels) | toYaml }}
{{- end }}

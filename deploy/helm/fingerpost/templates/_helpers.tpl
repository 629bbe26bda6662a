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

{{/* The labels of the routers' resources. They are also selectors, and so must never change. */}}
{{- define "fingerpost.labels" -}}
{app.kubernetes.io/name: fingerpost, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "fingerpost.relayLabels" -}}
{app.kubernetes.io/name: fingerpost-relay, app.kubernetes.io/instance: {{ quote .Release.Name }}}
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

{{/* The memory limit of a router's container, in MiB. */}}
{{- define "fingerpost.memory" -}}
{{- $limit := .Values.resources.limits.memory }}
{{- mul (regexFind "[0-9]+" $limit) (ternary 1024 1 (hasSuffix "Gi" $limit)) }}
{{- end }}

{{- define "fingerpost.monitoringLabels" -}}
{{ merge (include "fingerpost.labels" . | fromYaml) (default dict .Values.monitoring.labels) | toYaml }}
{{- end }}

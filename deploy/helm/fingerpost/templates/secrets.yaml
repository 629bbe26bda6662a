{{- /*
The secrets that the user has not named are made once. As hooks they are no part of the release, so
an upgrade, a rollback and an uninstall leave them alone.
*/}}
{{- $files := dict
  "nats" (dict "password" (randAlphaNum 48))
  "events" (dict "tokens.yaml" (printf "[{name: apps, token: %q}]" (randAlphaNum 48))) }}
{{- range $value, $data := $files }}
{{- $name := print (include "fingerpost.name" $) "-" $value }}
{{- if not (or (index $.Values $value).secretName (lookup "v1" "Secret" $.Release.Namespace $name)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "fingerpost.resourceLabels" (list $ (include "fingerpost.labels" $)) }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
data:
  {{- range $file, $text := $data }}
  {{ $file }}: {{ b64enc $text }}
  {{- end }}
{{- end }}
{{- end }}

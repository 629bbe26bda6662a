{{- $name := include "fingerpost.name" . }}
{{- $labels := include "fingerpost.labels" . }}
{{- $managePort := include "fingerpost.managePort" . -}}
# Clients connect here, to any router that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: amqp, port: {{ include "fingerpost.port" . }}, targetPort: amqp}
    {{- with $managePort }}
    - {name: manage, port: {{ . }}, targetPort: manage}
    {{- end }}
    {{- with include "fingerpost.rembusPort" . }}
    - {name: rembus, port: {{ . }}, targetPort: rembus}
    {{- end }}
    {{- /* A service mesh would take the port's name for plain HTTP. */}}
    - {name: http, port: 8080, targetPort: http{{ if .Values.tls.secretName }}, appProtocol: https{{ end }}}
---
# Gives each pod a DNS name. The members have to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels: {{ include "fingerpost.resourceLabels" (list . $labels) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports:
    {{- if $managePort }}
    - {name: manage, port: {{ $managePort }}, targetPort: manage}
    {{- else }}
    - {name: amqp, port: 5672, targetPort: amqp}
    {{- end }}
    - {name: nats, port: 6222, targetPort: nats}

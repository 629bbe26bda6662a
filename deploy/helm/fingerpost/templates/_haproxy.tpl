{{/* The configuration of the relay's balancer. */}}
{{- define "fingerpost.haproxy" -}}
{{- $name := include "fingerpost.name" . -}}
global
  maxconn 4000
resolvers pods
  parse-resolv-conf
listen relay
  bind :8080
  mode http
  timeout connect 5s
  timeout client 3m
  timeout server 3m
  option forwardfor
  # A member is down if /healthz fails. If only /readyz fails, it gets no new domains and keeps its own.
  option httpchk
  http-check disable-on-404
  http-check connect default
  http-check send meth GET uri /healthz
  http-check expect status 200
  http-check connect default
  http-check send meth GET uri /readyz
  http-check expect error-status L7OKC status 200
  http-request deny unless { path_reg ^/api/[^/]+/relay/connect$ }
  http-request set-var(txn.path) path
  balance uri path-only
  stick-table type string len 800 size 10k
  stick match path
  stick store-response var(txn.path) if { status 101 }
  default-server check inter 1s on-marked-down shutdown-sessions resolvers pods init-addr none
  {{- range until (int .Values.members) }}
  server {{ $name }}-{{ . }} "{{ $name }}-{{ . }}.${MEMBERS}:8080"
  {{- end }}
{{- end }}

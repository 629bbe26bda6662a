# "make manifests" generates this file from the Helm chart.
# The balancer admits the same namespaces as the routers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: fingerpost-relay
  labels: {app.kubernetes.io/name: fingerpost-relay}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: fingerpost-relay}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
      ports: [{port: http}]
---
# The relay's servers and clients connect to ws://fingerpost-relay:8080. A Service cannot choose a
# member by the path, so HAProxy does; see docs/guides/load-balancer.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: fingerpost-relay
  labels: {app.kubernetes.io/name: fingerpost-relay}
data:
  haproxy.cfg: |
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
      server fingerpost-0 "fingerpost-0.${MEMBERS}:8080"
      server fingerpost-1 "fingerpost-1.${MEMBERS}:8080"
      server fingerpost-2 "fingerpost-2.${MEMBERS}:8080"
---
apiVersion: v1
kind: Service
metadata:
  name: fingerpost-relay
  labels: {app.kubernetes.io/name: fingerpost-relay}
spec:
  selector: {app.kubernetes.io/name: fingerpost-relay}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fingerpost-relay
  labels: {app.kubernetes.io/name: fingerpost-relay}
spec:
  replicas: 1 # Two would not share their choices.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: fingerpost-relay}
  template:
    metadata:
      labels: {app.kubernetes.io/name: fingerpost-relay}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: haproxy
          image: docker.io/library/haproxy:2.6
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: MEMBERS # HAProxy uses no search domains.
              value: fingerpost-members.$(NAMESPACE).svc.cluster.local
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
          configMap: {name: fingerpost-relay}

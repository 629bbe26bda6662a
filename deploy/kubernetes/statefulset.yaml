# "make manifests" generates this file from the Helm chart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fingerpost
  labels: {app.kubernetes.io/name: fingerpost}
spec:
  serviceName: fingerpost-members
  replicas: 3
  podManagementPolicy: Parallel # the log needs a majority, so no pod waits for another to start
  # In a rolling update, a member gets this long to catch up before the next one stops.
  # That needs Kubernetes 1.34 or later: older versions ignore it with Parallel.
  minReadySeconds: 20
  selector:
    matchLabels: {app.kubernetes.io/name: fingerpost}
  template:
    metadata:
      labels: {app.kubernetes.io/name: fingerpost}
      annotations:
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would begin with FINGERPOST_, like the router's own
      terminationGracePeriodSeconds: 45 # more than preStop, shutdownSpread and shutdownGrace together
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: fingerpost}
      containers:
        - name: router
          image: fingerpost
          imagePullPolicy: IfNotPresent
          args: [--config, /etc/fingerpost/router.yaml]
          env:
            - name: FINGERPOST_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: FINGERPOST_ADVERTISE
              value: amqp://$(FINGERPOST_NAME).fingerpost-members:5672
            - name: GOMEMLIMIT # leaves space for the table and NATS, which limits.memory does not count
              value: 900MiB
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: rembus, containerPort: 8338}
            - {name: http, containerPort: 8080}
            - {name: nats, containerPort: 6222}
          startupProbe: # a large table takes a while to load
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop: # the Service stops sending new clients before the listeners close
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/fingerpost, readOnly: true}
            - {name: events, mountPath: /etc/fingerpost-events, readOnly: true}
            - {name: nats, mountPath: /etc/fingerpost-nats, readOnly: true}
            - {name: state, mountPath: /var/lib/fingerpost}
            - {name: spool, mountPath: /tmp}
      volumes: # The router reads secrets as a member of fsGroup.
        - name: config
          configMap: {name: fingerpost}
        - name: events
          secret: {secretName: "fingerpost-events", defaultMode: 0440}
        - name: nats
          secret: {secretName: "fingerpost-nats", defaultMode: 0440}
        - name: spool
          emptyDir: {sizeLimit: 5Gi} # more than limits.spool
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 5Gi}

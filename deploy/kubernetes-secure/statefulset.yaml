apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fingerpost
spec:
  template:
    metadata:
      annotations:
        prometheus.io/scheme: https
    spec:
      containers:
        - name: router
          env:
            - name: FINGERPOST_NAME # A patch moves its variables to the front, and the next one needs this.
            - name: FINGERPOST_ADVERTISE
              value: amqps://$(FINGERPOST_NAME).fingerpost-members:5673
          ports:
            - {containerPort: 5672, $patch: delete}
            - {name: amqp, containerPort: 5671}
            - {name: manage, containerPort: 5673}
          startupProbe: {httpGet: {scheme: HTTPS}}
          livenessProbe: {httpGet: {scheme: HTTPS}}
          readinessProbe: {httpGet: {scheme: HTTPS}}
          volumeMounts:
            - {name: tls, mountPath: /etc/fingerpost-tls, readOnly: true}
            - {name: users, mountPath: /etc/fingerpost-users, readOnly: true}
            - {name: rembus, mountPath: /etc/fingerpost-rembus, readOnly: true}
      volumes: # The router reads them as a member of fsGroup.
        - name: tls
          secret: {secretName: fingerpost-tls, defaultMode: 0440}
        - name: users
          secret: {secretName: fingerpost-users, defaultMode: 0440}
        - name: rembus # Without the secret, no Rembus component gets in.
          secret: {secretName: fingerpost-rembus, defaultMode: 0440, optional: true}

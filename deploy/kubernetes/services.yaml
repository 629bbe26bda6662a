# "make manifests" generates this file from the Helm chart.
# Clients connect here, to any router that is ready.
apiVersion: v1
kind: Service
metadata:
  name: fingerpost
  labels: {app.kubernetes.io/name: fingerpost}
spec:
  selector: {app.kubernetes.io/name: fingerpost}
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: rembus, port: 8338, targetPort: rembus}
    - {name: http, port: 8080, targetPort: http}
---
# Gives each pod a DNS name. The members have to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: fingerpost-members
  labels: {app.kubernetes.io/name: fingerpost}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: fingerpost}
  ports:
    - {name: amqp, port: 5672, targetPort: amqp}
    - {name: nats, port: 6222, targetPort: nats}

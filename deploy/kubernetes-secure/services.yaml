apiVersion: v1
kind: Service
metadata:
  name: fingerpost
spec:
  ports:
    - {port: 5672, $patch: delete}
    - {name: amqp, port: 5671, targetPort: amqp}
    - {name: manage, port: 5673, targetPort: manage}
---
apiVersion: v1
kind: Service
metadata:
  name: fingerpost-members
spec:
  ports:
    - {port: 5672, $patch: delete}
    - {name: manage, port: 5673, targetPort: manage}

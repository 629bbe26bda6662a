apiVersion: v1
kind: Service
metadata:
  name: fingerpost
spec:
  ports:
    - {port: 5672, $patch: delete}
    - {name: amqp, port: 5671, targetPort: amqp}
    - {name: manage, port: 5673, targetPort: manage}
    # A service mesh would take the port's name for plain HTTP.
    - {name: http, port: 8080, targetPort: http, appProtocol: https}
---
apiVersion: v1
kind: Service
metadata:
  name: fingerpost-members
spec:
  ports:
    - {port: 5672, $patch: delete}
    - {name: manage, port: 5673, targetPort: manage}

# The configuration of fingerpost.service. After a change: systemctl reload fingerpost
# /usr/share/doc/fingerpost/router.example.yaml shows every key. File names are relative to this file.

# Only this machine can connect, and each of its users is an administrator of the router.
# To change either, see /usr/share/doc/fingerpost/docs/guides/security.md.
listeners:
  - url: "amqp://127.0.0.1:5672"
http:
  listen: "127.0.0.1:8080"

state: /var/lib/fingerpost/state
tables: [routes.yaml]

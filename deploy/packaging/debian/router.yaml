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

# To make this router a site of a hub, remove the # from the lines below, and restart the service.
# The user fingerpost must be able to read the password's file.
# See /usr/share/doc/fingerpost/docs/guides/joining-a-hub.md.
#join:
#  url: "amqps://hub.example"
#  names: [NEWS, "orders/*"]
#hops:
#  - {url: "amqps://hub.example", user: east, passwordFile: hub.password}

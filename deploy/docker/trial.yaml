# For a trial: anybody who reaches these ports can edit routes, in the console too. Publish them on loopback only.
anonymousRole: operator
listeners:
  - url: "amqp://0.0.0.0:5672"
http:
  listen: "0.0.0.0:8080"
state: /var/lib/fingerpost/state

# The configuration in the image. To change it, mount a directory with your own at /etc/fingerpost.
# Anybody who reaches port 5672 can send and receive. Only clients in the container can edit routes.
listeners:
  - url: "amqp://0.0.0.0:5672"
http:
  listen: "0.0.0.0:8080"
state: /var/lib/fingerpost/state

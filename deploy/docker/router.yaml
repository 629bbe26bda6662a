# The configuration in the image. To change it, mount your own at /etc/fingerpost/router.yaml.
# Anybody who reaches port 5672 can send and receive. Only clients in the container can edit routes.
listeners:
  - url: "amqp://0.0.0.0:5672"
http:
  listen: "0.0.0.0:8080"
state: /var/lib/fingerpost/state

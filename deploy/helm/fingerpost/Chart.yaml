apiVersion: v2
name: fingerpost
description: A cluster of Fingerpost routers for AMQP 1.0
type: application
version: 0.13.0
appVersion: 0.13.0

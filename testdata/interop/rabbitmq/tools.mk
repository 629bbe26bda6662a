# RabbitMQ's Python client for AMQP 1.0, for "make interop". The Makefile at the root of the repository includes this file.
AMQP_CLIENT_VENV ?= $(CURDIR)/.tools/rabbitmq-python

export AMQP_CLIENT_VENV

.PHONY: rabbitmq-python-tools

# pip compiles the client's Qpid Proton with the gcc that "parts" installs.
rabbitmq-python-tools: parts
	$(call INSTALL_VENV,testdata/interop/rabbitmq/requirements.txt,$(AMQP_CLIENT_VENV))

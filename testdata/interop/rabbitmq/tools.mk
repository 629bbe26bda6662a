# RabbitMQ's Python client for AMQP 1.0, for "make interop". The Makefile at the root of the repository includes this file.
AMQP_CLIENT_VENV ?= $(CURDIR)/.tools/rabbitmq-python

export AMQP_CLIENT_VENV

.PHONY: rabbitmq-python-tools

# The client comes from PyPI into the virtual environment $(AMQP_CLIENT_VENV), and again when its version changes. It uses EDRI's Python.
# pip compiles its Qpid Proton with the gcc that "parts" installs.
rabbitmq-python-tools: edri-tools parts
	@test -e "$(AMQP_CLIENT_VENV)/bin/pip" || "$(EDRI_VENV)/bin/python" -m venv "$(AMQP_CLIENT_VENV)"
	@cmp -s testdata/interop/rabbitmq/requirements.txt "$(AMQP_CLIENT_VENV)/.installed" || { \
		"$(AMQP_CLIENT_VENV)/bin/pip" install -q --disable-pip-version-check -r testdata/interop/rabbitmq/requirements.txt && \
		cp testdata/interop/rabbitmq/requirements.txt "$(AMQP_CLIENT_VENV)/.installed"; }

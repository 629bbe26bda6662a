# pika, a client of AMQP 0-9-1, for "make interop". The Makefile at the root of the repository includes this file.
PIKA_VENV ?= $(CURDIR)/.tools/pika

export PIKA_VENV

.PHONY: pika-tools

# pika comes from PyPI into the virtual environment $(PIKA_VENV), and again when its version changes. It uses EDRI's Python.
pika-tools: edri-tools
	@test -e "$(PIKA_VENV)/bin/pip" || "$(EDRI_VENV)/bin/python" -m venv "$(PIKA_VENV)"
	@cmp -s testdata/interop/pika/requirements.txt "$(PIKA_VENV)/.installed" || { \
		"$(PIKA_VENV)/bin/pip" install -q --disable-pip-version-check -r testdata/interop/pika/requirements.txt && \
		cp testdata/interop/pika/requirements.txt "$(PIKA_VENV)/.installed"; }

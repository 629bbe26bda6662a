# pika, a client of AMQP 0-9-1, for "make interop". The Makefile at the root of the repository includes this file.
PIKA_VENV ?= $(CURDIR)/.tools/pika

export PIKA_VENV

.PHONY: pika-tools

pika-tools:
	$(call INSTALL_VENV,testdata/interop/pika/requirements.txt,$(PIKA_VENV))

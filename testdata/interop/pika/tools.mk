# pika, a client of AMQP 0-9-1, for "make interop". The Makefile at the root of the repository includes this file.
PIKA_VENV ?= $(CURDIR)/.tools/pika

export PIKA_VENV

.PHONY: pika-tools lint-pika

lint-pika: edri-tools ## ruff on the program that uses pika, with the rules of fingerpost-edri
	"$(EDRI_VENV)/bin/ruff" check --no-cache --config fingerpost-edri/pyproject.toml testdata/interop/pika
	"$(EDRI_VENV)/bin/ruff" format --no-cache --diff --quiet --config fingerpost-edri/pyproject.toml testdata/interop/pika

# pika comes from PyPI into the virtual environment $(PIKA_VENV), and again when its version changes. It uses EDRI's Python.
pika-tools: edri-tools
	@test -e "$(PIKA_VENV)/bin/pip" || "$(EDRI_VENV)/bin/python" -m venv "$(PIKA_VENV)"
	@cmp -s testdata/interop/pika/requirements.txt "$(PIKA_VENV)/.installed" || { \
		"$(PIKA_VENV)/bin/pip" install -q --disable-pip-version-check --no-compile -r testdata/interop/pika/requirements.txt && \
		cp testdata/interop/pika/requirements.txt "$(PIKA_VENV)/.installed"; }

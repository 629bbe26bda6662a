# The published Rembus client, for "make interop". The Makefile at the root of the repository includes this file.
REMBUS_VENV ?= $(CURDIR)/.tools/rembus

export REMBUS_VENV

.PHONY: rembus-tools

# The client comes from PyPI into the virtual environment $(REMBUS_VENV), and again when its version changes. It uses EDRI's Python.
rembus-tools: edri-tools
	@test -e "$(REMBUS_VENV)/bin/pip" || "$(EDRI_VENV)/bin/python" -m venv "$(REMBUS_VENV)"
	@cmp -s testdata/interop/rembus/requirements.txt "$(REMBUS_VENV)/.installed" || { \
		"$(REMBUS_VENV)/bin/pip" install -q --disable-pip-version-check -r testdata/interop/rembus/requirements.txt && \
		cp testdata/interop/rembus/requirements.txt "$(REMBUS_VENV)/.installed"; }

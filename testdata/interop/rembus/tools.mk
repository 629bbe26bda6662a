# The published Rembus client, for "make interop". The Makefile at the root of the repository includes this file.
REMBUS_VENV ?= $(CURDIR)/.tools/rembus

export REMBUS_VENV

.PHONY: rembus-tools

rembus-tools:
	$(call INSTALL_VENV,testdata/interop/rembus/requirements.txt,$(REMBUS_VENV))

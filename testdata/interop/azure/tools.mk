# Azure's Python SDKs, for "make interop". The Makefile at the root of the repository includes this file.
AZURE_VENV ?= $(CURDIR)/.tools/azure

export AZURE_VENV

.PHONY: azure-tools

# The SDKs come from PyPI into the virtual environment $(AZURE_VENV), and again when their versions change. They use EDRI's Python.
azure-tools: edri-tools
	@test -e "$(AZURE_VENV)/bin/pip" || "$(EDRI_VENV)/bin/python" -m venv "$(AZURE_VENV)"
	@cmp -s testdata/interop/azure/requirements.txt "$(AZURE_VENV)/.installed" || { \
		"$(AZURE_VENV)/bin/pip" install -q --disable-pip-version-check -r testdata/interop/azure/requirements.txt && \
		cp testdata/interop/azure/requirements.txt "$(AZURE_VENV)/.installed"; }

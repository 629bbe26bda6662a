# Azure's Python SDKs, for "make interop". The Makefile at the root of the repository includes this file.
AZURE_VENV ?= $(CURDIR)/.tools/azure

export AZURE_VENV

.PHONY: azure-tools

azure-tools:
	$(call INSTALL_VENV,testdata/interop/azure/requirements.txt,$(AZURE_VENV))

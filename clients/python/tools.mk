# The tools for fingerpost-edri. The Makefile at the root of the repository includes this file.
EDRI_VENV ?= $(CURDIR)/.tools/edri

export EDRI_VENV

.PHONY: edri-tools lint-edri

##@ Linters

lint-edri: edri-tools ## ruff on fingerpost-edri and its tests, and mypy on its source
	cd clients/python && "$(EDRI_VENV)/bin/ruff" check --no-cache && "$(EDRI_VENV)/bin/ruff" format --no-cache --diff --quiet
	cd clients/python && "$(EDRI_VENV)/bin/mypy" --cache-dir "$(EDRI_VENV)/mypy-cache"

# EDRI and the linters.
edri-tools:
	$(call INSTALL_VENV,clients/python/requirements-dev.txt,$(EDRI_VENV))

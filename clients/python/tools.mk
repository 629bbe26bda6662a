# The tools for fingerpost-edri. The Makefile at the root of the repository includes this file.
PYTHON312 ?= $(CURDIR)/.tools/python
EDRI_VENV ?= $(CURDIR)/.tools/edri

export EDRI_VENV

.PHONY: edri-tools lint-edri

##@ Linters

lint-edri: edri-tools ## ruff on fingerpost-edri and its tests, and mypy on its source
	cd clients/python && "$(EDRI_VENV)/bin/ruff" check --no-cache && "$(EDRI_VENV)/bin/ruff" format --no-cache --diff --quiet
	cd clients/python && "$(EDRI_VENV)/bin/mypy" --cache-dir "$(EDRI_VENV)/mypy-cache"

# EDRI needs Python 3.12, which comes from conda-forge into $(PYTHON312) unless that directory exists. EDRI and the linters
# come from PyPI into the virtual environment $(EDRI_VENV), and again when the list of versions changes.
edri-tools:
	@if [ ! -e "$(EDRI_VENV)/bin/pip" ]; then \
		if [ ! -e "$(PYTHON312)" ]; then \
			command -v micromamba >/dev/null || { echo "EDRI needs Python 3.12, which is installed with micromamba, and micromamba is not on the PATH: install it, or set PYTHON312 to a directory whose bin/python3 is 3.12 or later" >&2; exit 1; }; \
			micromamba create -q -y -p "$(PYTHON312)" --override-channels -c conda-forge python=3.12; \
		fi; \
		"$(PYTHON312)/bin/python3" -c 'import sys; sys.exit(sys.version_info < (3, 12))' || { echo "$(PYTHON312) has no bin/python3 of version 3.12 or later: set PYTHON312 to a directory that has, or to one that does not exist yet" >&2; exit 1; }; \
		"$(PYTHON312)/bin/python3" -m venv "$(EDRI_VENV)"; \
	fi
	@cmp -s clients/python/requirements-dev.txt "$(EDRI_VENV)/.installed" || { \
		"$(EDRI_VENV)/bin/pip" install -q --disable-pip-version-check -r clients/python/requirements-dev.txt && \
		cp clients/python/requirements-dev.txt "$(EDRI_VENV)/.installed"; }

# Celery, for "make interop". The Makefile at the root of the repository includes this file.
CELERY_VENV ?= $(CURDIR)/.tools/celery

export CELERY_VENV

.PHONY: celery-tools

# Celery comes from PyPI into the virtual environment $(CELERY_VENV), and again when its version changes. It uses EDRI's Python.
celery-tools: edri-tools
	@test -e "$(CELERY_VENV)/bin/pip" || "$(EDRI_VENV)/bin/python" -m venv "$(CELERY_VENV)"
	@cmp -s testdata/interop/celery/requirements.txt "$(CELERY_VENV)/.installed" || { \
		"$(CELERY_VENV)/bin/pip" install -q --disable-pip-version-check -r testdata/interop/celery/requirements.txt && \
		cp testdata/interop/celery/requirements.txt "$(CELERY_VENV)/.installed"; }

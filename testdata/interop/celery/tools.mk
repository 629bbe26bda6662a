# Celery, for "make interop". The Makefile at the root of the repository includes this file.
CELERY_VENV ?= $(CURDIR)/.tools/celery

export CELERY_VENV

.PHONY: celery-tools

celery-tools:
	$(call INSTALL_VENV,testdata/interop/celery/requirements.txt,$(CELERY_VENV))

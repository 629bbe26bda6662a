# The manual as a site. The Makefile at the root of the repository includes this file.
SITE_VENV  ?= $(CURDIR)/.tools/site
SOURCE_URL ?=

.PHONY: site lint-site site-tools

##@ Build and try

site: site-tools ## the manual as a site, in site/; SOURCE_URL=.../blob/TAG says where its links to the source lead
	"$(SITE_VENV)/bin/python" internal/dev/site/build.py '$(SOURCE_URL)'

##@ Linters

lint: lint-site
lint-site: site edri-tools console-tools ## the site's links and sidebar, and the linters and type checkers on its scripts
	cd $(CONSOLE) && node_modules/.bin/biome ci --error-on-warnings $(CURDIR)/internal/dev/site/search.js
	$(CONSOLE)/node_modules/.bin/tsc -p internal/dev/site
	"$(EDRI_VENV)/bin/ruff" check --no-cache --config clients/python/pyproject.toml internal/dev/site
	"$(EDRI_VENV)/bin/ruff" format --no-cache --diff --quiet --config clients/python/pyproject.toml internal/dev/site
	"$(EDRI_VENV)/bin/mypy" --cache-dir "$(EDRI_VENV)/mypy-cache" --config-file clients/python/pyproject.toml internal/dev/site

# Zensical comes from PyPI, and the libraries of the search from npm.
interop: site
site-tools:
	@cd internal/dev/site; $(NPM_INSTALL)
	$(call INSTALL_VENV,internal/dev/site/requirements.txt,$(SITE_VENV))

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

# Zensical comes from PyPI into the virtual environment $(SITE_VENV), and again when the list of versions changes.
# The libraries of the search come from npm.
interop: site
site-tools:
	@need=(); \
	command -v npm >/dev/null || need+=(nodejs npm); \
	$(PYTHON) -c 'import ensurepip' 2>/dev/null || need+=(python3-venv); \
	$(APT_INSTALL)
	@cd internal/dev/site; $(NPM_INSTALL)
	@cmp -s internal/dev/site/requirements.txt "$(SITE_VENV)/.installed" || { \
		$(PYTHON) -m venv --clear "$(SITE_VENV)" && \
		"$(SITE_VENV)/bin/pip" install -q --disable-pip-version-check -r internal/dev/site/requirements.txt && \
		cp internal/dev/site/requirements.txt "$(SITE_VENV)/.installed"; }

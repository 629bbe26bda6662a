# The archives and the Debian package; see docs/start/installing.md. They need Go, GNU tar and gzip.
DIST      ?= dist
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
DEB_ARCH  ?= $(shell go env GOHOSTARCH)
VERSION   ?= $(shell sh deploy/packaging/version.sh)
NFPM      ?= github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0

# Files get the time of the commit, so that two builds of one commit are identical.
SOURCE_DATE_EPOCH ?= $(shell git log -1 --no-show-signature --format=%ct 2>/dev/null || date +%s)

package_version = $(VERSION:v%=%)
version_package = github.com/fingerpost/fingerpost/internal/base/version
release_flags   = -trimpath -buildvcs=false -ldflags '-s -w -X $(version_package).stampedVersion=$(package_version) \
	-X $(version_package).stampedRevision=$(shell git rev-parse HEAD 2>/dev/null)'

# Fills $$stage/share with what is the same on all platforms. $$stage is removed when the recipe line ends.
stage_share = \
	[[ '$(package_version)' =~ ^[0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.+-]+)?$$ ]] || \
		{ echo 'VERSION is "$(VERSION)": write it like 1.2.3 or 1.2.3-rc.1' >&2; exit 2; }; \
	umask 022; export SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) CGO_ENABLED=0; \
	stage=$$(mktemp -d); trap 'rm -rf "$$stage"' EXIT; \
	docs="$$stage/share/doc/fingerpost"; mkdir -p "$(DIST)" "$$docs"; \
	go test $(release_flags) -vet=off -count=1 -run ManPagesAndCompletions ./cmd/router -share "$$stage/share"; \
	gzip -9n "$$stage"/share/man/man1/*; \
	cp -R README.md CHANGELOG.md ARCHITECTURE.md SECURITY.md router.example.yaml docs tables deploy "$$docs"; \
	rm -r "$$docs/deploy/packaging"; \
	sh deploy/packaging/unlink.sh "$$docs"; \
	sh deploy/packaging/rename.sh "$$docs"; \
	{ cat LICENSE; $(library_licences); } >"$$docs/copyright"; \
	chmod -R u=rwX,go=rX "$$stage/share"

# Prints the licences of Go, of the modules that are linked into the programs, and of the console's libraries.
library_licences = \
	{ echo "Go $$(go env GOROOT)"; go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/... | sort -u; } | \
	while read -r module dir; do \
		for file in "$$dir"/{LICEN[CS]E,COPYING,NOTICE}*; do \
			if [ -f "$$file" ]; then printf '\n\n==== %s ====\n\n' "$$module"; cat "$$file"; fi; \
		done; \
	done; \
	for file in $(CONSOLE)/static/lib/*.LICENSE; do printf '\n\n==== %s ====\n\n' "$$(basename "$$file" .LICENSE)"; cat "$$file"; done

# $(call build_programs,OS,ARCH,DIR)
build_programs = \
	GOOS=$(1) GOARCH=$(2) go build $(release_flags) -o "$(3)/" ./cmd/router ./cmd/routectl; \
	mv "$(3)/router" "$(3)/fingerpost-router"

write_checksums = cd "$(DIST)"; sha256sum fingerpost_* >SHA256SUMS

.PHONY: dist deb monitoring kubernetes-tools

# An archive is copied to /usr/local, where zsh reads site-functions. Only Debian's /usr has vendor-completions.
dist: ## an archive for each of PLATFORMS, and SHA256SUMS, in dist/
	@$(stage_share); \
	mv "$$stage/share/zsh/vendor-completions" "$$stage/share/zsh/site-functions"; \
	for platform in $(PLATFORMS); do \
		name=fingerpost_$(package_version)_$${platform/\//_}; \
		$(call build_programs,$${platform%/*},$${platform#*/},$$stage/$$name/bin); \
		cp -R "$$stage/share" LICENSE "$$docs/tables" "$$stage/$$name"; \
		tar -C "$$stage" --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --mtime=@$$SOURCE_DATE_EPOCH -c "$$name" | \
			gzip -n >"$$stage/$$name.tar.gz"; \
		mv "$$stage/$$name.tar.gz" "$(DIST)"; \
		echo "$(DIST)/$$name.tar.gz"; \
	done; \
	$(write_checksums)

deb: ## the Debian package for DEB_ARCH, in dist/
	@$(stage_share); \
	$(call build_programs,linux,$(DEB_ARCH),$$stage/bin); \
	find "$$stage" -exec touch -d @$$SOURCE_DATE_EPOCH {} +; \
	unset CGO_ENABLED; \
	STAGE="$$stage" VERSION=$(package_version) ARCH=$(DEB_ARCH) \
		go run $(NFPM) package --config deploy/packaging/debian/nfpm.yaml --packager deb --target "$(DIST)"; \
	$(write_checksums)

# What the tests of deploy/ need. Prometheus is installed and not started; the tests start their own.
interop: monitoring
monitoring:
	@need=(); \
	{ command -v prometheus && command -v promtool; } >/dev/null || need+=(prometheus); \
	command -v systemd-analyze >/dev/null || need+=(systemd); \
	[ -x /bin/kill ] || need+=(procps); \
	if [ $${#need[@]} -gt 0 ]; then \
		apt-get update -qq; \
		DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y -qq --no-install-recommends "$${need[@]}"; \
	fi
	@command -v promtool >/dev/null

KUBERNETES          ?= $(CURDIR)/.tools/kubernetes
PROMETHEUS_OPERATOR ?= github.com/prometheus-operator/prometheus-operator@v0.94.1

export KUBERNETES

# kubectl, an API server and its etcd come from conda-forge into $(KUBERNETES), unless that directory exists.
# The Prometheus Operator's resource definitions come from its Go module.
interop: kubernetes-tools
kubernetes-tools:
	@if [ ! -e "$(KUBERNETES)" ]; then \
		command -v micromamba >/dev/null || { echo "Kubernetes is installed with micromamba, which is not on the PATH: install micromamba, or set KUBERNETES to a directory that has kubectl, kube-apiserver and etcd in bin" >&2; exit 1; }; \
		micromamba create -q -y -p "$(KUBERNETES)" --override-channels -c conda-forge kubernetes-client=1.34 kubernetes-server=1.34 etcd; \
	fi
	@if [ ! -e "$(KUBERNETES)/crds/monitoring.coreos.com_servicemonitors.yaml" ]; then \
		go -C / mod download $(PROMETHEUS_OPERATOR); \
		install -D -m 644 -t "$(KUBERNETES)/crds" \
			"$$(go env GOMODCACHE)/$(PROMETHEUS_OPERATOR)"/example/prometheus-operator-crd/*_{prometheusrules,servicemonitors}.yaml; \
	fi

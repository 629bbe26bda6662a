# The archives and the Debian package; see docs/start/installing.md. They need Go, GNU tar and gzip.
DIST      ?= dist
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
DEB_ARCH  ?= $(shell go env GOHOSTARCH)
VERSION   ?= $(shell sh deploy/packaging/version.sh)
NFPM      ?= github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.2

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
	rm -r "$$docs"/deploy/{packaging,helm/testdata,helm/*.sh,helm/*.mk}; \
	sh deploy/packaging/unlink.sh "$$docs"; \
	sh deploy/packaging/rename.sh "$$docs"; \
	sh deploy/packaging/copyright.sh >"$$docs/copyright"; \
	chmod -R u=rwX,go=rX "$$stage/share"

# $(call build_programs,OS,ARCH,DIR)
build_programs = \
	GOOS=$(1) GOARCH=$(2) go build $(release_flags) -o "$(3)/" ./cmd/router ./cmd/routectl; \
	mv "$(3)/router" "$(3)/fingerpost-router"

write_checksums = cd "$(DIST)"; sha256sum fingerpost[_-]* >SHA256SUMS

.PHONY: dist deb sbom test-packages package-tools monitoring release-check

##@ Packages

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

SYFT ?= $(CURDIR)/.tools/syft

# Syft reads the list of Go modules from the programs themselves.
sbom: ## a software bill of materials for each archive in dist/, as SPDX
	@$(call conda_install,SYFT,syft)
	@for archive in "$(DIST)"/fingerpost_$(package_version)_*.tar.gz; do \
		SYFT_CHECK_FOR_APP_UPDATE=false "$(SYFT)/bin/syft" scan --quiet "file:$$archive" \
			--source-name fingerpost --source-version $(package_version) --output "spdx-json=$${archive%.tar.gz}.spdx.json"; \
	done; \
	$(write_checksums)

# A result holds only for the same values of these variables, so that a shortened run does not stand for a whole one.
release_settings = RELEASE SIM COMPARE FUZZTIME FUZZED KUBERUN SEED SCENARIO TREE COMPAREFLAGS

release-check: export SETTINGS = $(foreach name,$(release_settings),$(name)=$($(name)))
release-check: ## all checks of a release in turn, or PARTS='lint test'; skips those that have passed, and ends with a table
	@deploy/packaging/release-check.sh $(PARTS)

DEBIAN_ROOT   ?= $(CURDIR)/.tools/debian
DEBIAN_MIRROR ?=

# The tests only start other programs, so the race detector would find nothing.
test-packages: export GOFLAGS := $(shell go env GOFLAGS) -pgo=off
test-packages: package-tools ## as root: the archive, the Debian package under systemd, and the image; installs their tools with apt-get
	@export DEBIAN_ROOT="$(abspath $(DEBIAN_ROOT))" RELEASE=$(RELEASE); \
	$(SUMMED) -race=false -timeout 1h -tags packages ./internal/dev/packagetest

# A minimal Debian with systemd comes from DEBIAN_MIRROR, or from debootstrap's default, into $(DEBIAN_ROOT), unless that directory exists.
package-tools:
	@[ "$$(id -u)" = 0 ] || { echo "make test-packages needs root: it installs debootstrap, systemd-container and buildah, and boots a container" >&2; exit 1; }
	@need=(); \
	command -v debootstrap >/dev/null || need+=(debootstrap); \
	command -v systemd-nspawn >/dev/null || need+=(systemd-container); \
	command -v buildah >/dev/null || need+=(buildah); \
	command -v ip >/dev/null || need+=(iproute2); \
	command -v pgrep >/dev/null || need+=(procps); \
	$(APT_INSTALL)
	@if [ ! -e "$(DEBIAN_ROOT)" ]; then \
		echo "installing Debian into $(DEBIAN_ROOT), which takes some minutes"; \
		mkdir -p "$(dir $(DEBIAN_ROOT))"; download=$$(mktemp -d "$(DEBIAN_ROOT).XXXXXX"); trap 'rm -rf --one-file-system "$$download"' EXIT; \
		umask 022; \
		debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,procps,ca-certificates bookworm "$$download/debian" $(DEBIAN_MIRROR) \
			>"$$download/log" || { tail "$$download/log" >&2; exit 1; }; \
		rm "$$download"/debian/var/cache/apt/archives/*.deb; \
		mv -T "$$download/debian" "$(DEBIAN_ROOT)"; \
	fi
	@test -x "$(DEBIAN_ROOT)/lib/systemd/systemd" || { echo "$(DEBIAN_ROOT) has no systemd: set DEBIAN_ROOT to a directory that does not exist yet" >&2; exit 1; }

# What the tests of deploy/ need. Prometheus is installed and not started; the tests start their own.
interop: monitoring
monitoring:
	@need=(); \
	{ command -v prometheus && command -v promtool; } >/dev/null || need+=(prometheus); \
	$(APT_INSTALL)
	@command -v promtool >/dev/null

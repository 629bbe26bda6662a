# The Helm chart, and the tests on Kubernetes. The Makefile at the root of the repository includes this file.
KUBERNETES          ?= $(CURDIR)/.tools/kubernetes
KUBERNETES_NODE     ?= $(CURDIR)/.tools/kubernetes-node
DEPLOY_TOOLS        ?= $(CURDIR)/.tools/deploy-tools
IMAGE               ?= fingerpost
KUBERUN             ?= .
PROMETHEUS_OPERATOR ?= github.com/prometheus-operator/prometheus-operator@v0.96.0

export KUBERNETES DEPLOY_TOOLS

.PHONY: manifests chart lint-deploy test-kubernetes deploy-tools kubernetes-tools node-tools

manifests chart lint-deploy: export PATH := $(DEPLOY_TOOLS)/bin:$(PATH)

##@ Packages

manifests: deploy-tools ## regenerate the files of deploy/kubernetes* that come from the Helm chart
	deploy/helm/generate.sh deploy

# The packaged chart names the image IMAGE, and has the version of the other packages.
chart: deploy-tools ## the Helm chart for the image IMAGE, in dist/
	@stage=$$(mktemp -d); trap 'rm -rf "$$stage"' EXIT; \
	cp -R deploy/helm/fingerpost LICENSE "$$stage"; \
	mv "$$stage/LICENSE" "$$stage/fingerpost"; \
	sed 's|^  repository: .*|  repository: $(IMAGE)|' deploy/helm/fingerpost/values.yaml >"$$stage/fingerpost/values.yaml"; \
	helm package "$$stage/fingerpost" --version $(package_version) --app-version $(subst +,_,$(package_version)) --destination "$(DIST)"; \
	$(write_checksums)

##@ Linters

lint-deploy: deploy-tools ## the Helm chart, the kustomize folders, their scripts, and the GitHub workflows
	deploy/helm/check.sh
	shellcheck deploy/helm/*.sh deploy/packaging/release-check.sh internal/dev/kubetest/*.sh internal/dev/testutil/*.sh
	actionlint .github/workflows/*.yml

##@ Tests

# The node has no network, so the programs and the tests are built before it starts.
test-kubernetes: export GOFLAGS := $(shell go env GOFLAGS) -pgo=off
test-kubernetes: node-tools deploy-tools ## as root: the manual's page on Kubernetes, in a node of its own: all, or KUBERUN=regexp
	@export BUILT=$$(mktemp -d) CGO_ENABLED=0; trap 'rm -rf "$$BUILT"' EXIT; \
	mkdir "$$BUILT"/{tree,release}; \
	cp -R deploy docs "$$BUILT/tree"; \
	go build -o "$$BUILT/tree" ./cmd/router ./cmd/routectl; \
	git archive $(RELEASE) | tar -x -C "$$BUILT/release"; \
	go build -C "$$BUILT/release" -trimpath -o . ./cmd/router ./cmd/routectl; \
	go test -c -tags kubernetes -o "$$BUILT/kubetest" ./internal/dev/kubetest; \
	PATH="$$BUILT/tree:$(KUBERNETES_NODE)/bin:$(DEPLOY_TOOLS)/bin:$$PATH" \
		internal/dev/kubetest/node.sh "$$BUILT/kubetest" -test.v -test.timeout 1h -test.parallel 4 -test.run '$(KUBERUN)'

deploy-tools:
	@$(call conda_install,DEPLOY_TOOLS,kubernetes-helm=4 kustomize shellcheck actionlint)

node-tools:
	@[ "$$(id -u)" = 0 ] || { echo "make test-kubernetes needs root: it installs containerd and buildah, and starts a Kubernetes node" >&2; exit 1; }
	@need=(); PATH=$$PATH:/usr/sbin; \
	for program in containerd runc iptables conntrack buildah haproxy openssl curl; do command -v $$program >/dev/null || need+=($$program); done; \
	command -v gcc >/dev/null || need+=(gcc libc6-dev); \
	command -v ip >/dev/null || need+=(iproute2); \
	command -v sysctl >/dev/null || need+=(procps); \
	[ -x /usr/lib/cni/bridge ] || need+=(containernetworking-plugins); \
	$(APT_INSTALL)
	@$(call conda_install,KUBERNETES_NODE,kubernetes-client=1.34 kubernetes-server=1.34 kubernetes-node=1.34 etcd coredns)

# kubectl, an API server and its etcd come from conda-forge into $(KUBERNETES), unless that directory exists.
# The Prometheus Operator's resource definitions come from its Go module.
interop: kubernetes-tools deploy-tools
kubernetes-tools:
	@$(call conda_install,KUBERNETES,kubernetes-client=1.34 kubernetes-server=1.34 etcd)
	@if [ ! -e "$(KUBERNETES)/crds/monitoring.coreos.com_servicemonitors.yaml" ]; then \
		go -C / mod download $(PROMETHEUS_OPERATOR); \
		install -D -m 644 -t "$(KUBERNETES)/crds" \
			"$$(go env GOMODCACHE)/$(PROMETHEUS_OPERATOR)"/example/prometheus-operator-crd/*_{prometheusrules,servicemonitors}.yaml; \
	fi

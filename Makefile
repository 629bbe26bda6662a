# Start with these:
#
#   make build    bin/router and bin/routectl
#   make check    the quick checks, which need only Go
#   make test     the whole suite; it installs what it needs (as root, on Debian)
#   make lint     the linters
#   make help     all other targets

# The flags are in SHELL because make 3.81, which macOS has, ignores .SHELLFLAGS.
SHELL       := /bin/bash -eu -o pipefail
.DEFAULT_GOAL := build
MAKEFLAGS   += --no-print-directory

SIM         ?= 10m
COMPARE     ?= 5m
SOAK        ?= 10m
SOAKRUN     ?= ^TestSoak
FUZZTIME    ?= 60s
FUZZED      ?= .
RELEASE     ?= 172a1ef4
PARALLEL    ?= 5
GOVULNCHECK ?= golang.org/x/vuln/cmd/govulncheck@v1.11.0
STATICCHECK ?= honnef.co/go/tools/cmd/staticcheck@v0.8.2

# With their profile, the programs' dependencies are compiled once more for them alone. Checks do without.
docs check test smoke interop compare soak fuzz lint vet-platforms: export GOFLAGS := $(shell go env GOFLAGS) -pgo=off

# The race detector's runtime for newer x86 processors takes a fifth less time. All checks use one level, to share the build cache.
ifeq ($(shell grep -m1 '^flags' /proc/cpuinfo 2>/dev/null | tr ' ' '\n' | grep -cxE 'avx2|bmi2|fma|movbe|abm'),5)
docs check test smoke interop compare soak fuzz lint: export GOAMD64 ?= v3
endif

# By default the race detector sleeps for a second at each exit. It also maps fresh memory for each allocation over 64 KiB,
# whose page faults cost tests with large messages a third of their time.
RACEFLAGS = atexit_sleep_ms=0 clear_shadow_mmap_threshold=268435456

GO_TEST = go test

# GO_TEST, with the summary line "N passed, M failed" at the end.
SUMMED = go build -o bin/testsum ./internal/dev/testutil/testsum && GORACE="$(RACEFLAGS) $${GORACE:-}" bin/testsum -- $(GO_TEST) -json -race -vet=off -count=1

GREP_TESTS = grep -r --include='*_test.go' --exclude-dir={.tools,.venv,.python,node_modules}

# The packages that have a test file with the build tag heavy.
HEAVY_PACKAGES = $(sort $(dir $(shell $(GREP_TESTS) -l '^//go:build heavy' .)))

# Fails if gofmt would change a file.
CHECK_FORMAT = bad=$$(find . \( -name '.?*' -o -name node_modules \) -prune -o -name '*.go' -exec "$$(go env GOROOT)/bin/gofmt" -l {} +); \
	if [ -n "$$bad" ]; then echo "not formatted: $$bad"; exit 1; fi

# The console's libraries, as npm distributes them: FILE in node_modules = NAME in static/lib.
CONSOLE      = internal/web/console
CONSOLE_LIBS = preact/dist/preact.mjs=preact.js preact/hooks/dist/hooks.mjs=preact-hooks.js preact/LICENSE=preact.LICENSE \
	htm/dist/htm.mjs=htm.js htm/LICENSE=htm.LICENSE \
	uplot/dist/uPlot.esm.js=uplot.js uplot/dist/uPlot.min.css=uplot.css uplot/LICENSE=uplot.LICENSE

.PHONY: docs check test smoke interop compare soak fuzz lint help build cluster demo sim sim-workers sim-joins sim-mutants vulncheck vet-platforms lint-clients lint-python lint-console console-libs

##@ Build and try

help: ## this list
	@awk '/^##@ / { group = substr($$0, 5); if (!(group in text)) { order[++groups] = group; text[group] = "" } } \
		/^[a-z][a-z -]*:.* ## / { name = $$0; sub(/:.*/, "", name); sub(/^[^#]*## /, ""); text[group] = text[group] sprintf("  %-16s %s\n", name, $$0) } \
		END { for (i = 1; i <= groups; i++) printf "%s\n%s\n", order[i], text[order[i]] }' $(MAKEFILE_LIST)

build: ## bin/router and bin/routectl
	go build -o bin/ ./cmd/router ./cmd/routectl

cluster: build ## three routers as a cluster on loopback, until Ctrl-C
	@go build -o bin/ ./internal/dev/trycluster
	@exec bin/trycluster bin

demo: build artemis ## two brokers, a router and applications to move, on loopback, until Ctrl-C
	@go build -o bin/ ./internal/dev/demo
	@exec bin/demo bin

docs: ## regenerate docs/reference/commands.md, docs/reference/configuration.md, docs/reference/metrics.md and the PrometheusRule
	go test -vet=off -count=1 -run ReferencePage ./cmd/router ./internal/app ./internal/web -update-docs
	go test -vet=off -count=1 -run PrometheusRule ./internal/dev/archtest -update-docs

##@ Tests

# The race detector needs a C compiler, and the package interop needs clients in Python and JavaScript.
check: ## gofmt, go vet, and the tests that need only Go; installs nothing
	@$(CHECK_FORMAT)
	CGO_ENABLED=0 go vet ./...
	@export CGO_ENABLED=0; $(SUMMED) -race=false -timeout 14m -p 4 $$(go list ./... | grep -v '/interop$$')
	@echo 'Left out: the race detector, and the tests in interop/, which run the programs against outside clients ("make test");'
	@echo 'the other linters ("make lint"); real brokers and the slow cases ("make interop").'

# Many tests wait for a timer or a process, so three packages run beside the data plane. interop builds the programs
# itself, and would compile their packages a second time if they were not in the build cache yet.
test: GO_TEST = internal/dev/testutil/suite.sh
test: parts ## every package, without the heavy cases; installs gcc, shells and AMQP clients if they are missing
	@go build -race ./internal/app ./internal/ctl
	@$(SUMMED) -timeout 25m -p 3

smoke: parts artemis jms rabbitmq edri-tools pika-tools ## the guides to a migration and the package messenger at Artemis and at RabbitMQ, and the examples
	@$(SUMMED) -timeout 30m -parallel 3 -tags heavy -run '^(TestManualMigration|TestMessengerAtBrokers|TestExampleScripts)' ./interop

# These tests run alone. On a busy machine members miss each other's heartbeats, and clients' logins bunch up.
ALONE = ^(TestOneFaultIsOneLineAndOneEndedEntry|TestAStoppingMemberSpreadsItsClients)$$

# PARALLEL tests of interop run at a time, which keeps two cores busy. The other packages run in turn beside it.
interop: parts broker edri-tools rembus-tools pika-tools celery-tools rabbitmq-python-tools azure-tools ## real brokers, the slow cases of every package, and the other tests with larger counts
	@$(SUMMED) -timeout 30m -p 1 -tags heavy -run '$(ALONE)' ./internal/app ./interop
	@$(SUMMED) -timeout 30m -race=false ./internal/dataplane
	@heavy=$$(go run ./internal/dev/testutil/heavytests $(HEAVY_PACKAGES)); \
		simulated=$$(internal/dev/testutil/simulatedtests.sh | paste -sd '|' -); \
		$(SUMMED) -timeout 3h -p 2 -parallel $(PARALLEL) -tags heavy -run "$$heavy|^($$simulated)\$$" -skip '$(ALONE)' ./interop $(HEAVY_PACKAGES)

soak: parts broker ## long runs, for SOAK=10m each: all, or SOAKRUN=regexp (TestSoakChaos)
	@SOAK=$(SOAK) $(SUMMED) -timeout 0 -tags heavy,soak -run '$(SOAKRUN)' ./interop

# The simulator uses one core. Without SEED it begins at a seed that the clock gives.
SIMULATE = go test -vet=off -count=1 -timeout 0 -v ./internal/dev/sim

sim: ## the simulator: new seeds for SIM=10m, or one by SEED=n, a workload by SEED=wn, a join by SEED=jn, or SCENARIO=file
ifdef SCENARIO
	@$(SIMULATE) -run TestKeptScenarios -scenarios '$(abspath $(SCENARIO))'
else ifdef SEED
	@$(SIMULATE) -run $(if $(filter w%,$(SEED)),TestWorkloads,$(if $(filter j%,$(SEED)),TestJoins,TestSeeds)) -seed $(patsubst j%,%,$(SEED:w%=%)) -seeds 1 $(SIMFLAGS)
else
	@$(SIMULATE) -run TestSeeds -seed $$(date +%s)000 -for $(SIM) $(SIMFLAGS)
endif

sim-workers: ## only the simulator's workloads, of workers behind a source: new seeds for SIM=10m
	@$(SIMULATE) -run TestWorkloads -seed $$(date +%s)000 -for $(SIM) $(SIMFLAGS)

sim-joins: ## only the simulator's hubs and sites: new seeds for SIM=10m
	@$(SIMULATE) -run TestJoins -seed $$(date +%s)000 -for $(SIM) $(SIMFLAGS)

sim-mutants: ## whether the simulator finds each fault of internal/dev/sim/testdata/mutants: all, or MUTANT=regexp
	@$(SIMULATE) -tags mutants -run 'TestMutants/($(MUTANT))'

compare: ## whether this tree, or commit TREE, is worse than commit RELEASE: new seeds for COMPARE=5m, or one by SEED=n
	@go run ./internal/dev/compare -release '$(RELEASE)' -tree '$(TREE)' $(if $(SEED),-seed $(SEED),-for $(COMPARE)) $(COMPAREFLAGS)

# go test fuzzes one target of one package at a time, and saves a failing input in the package's testdata/fuzz.
fuzz: ## the fuzz targets in turn, FUZZTIME=60s each: of all packages, or of FUZZED=regexp; the failures are listed at the end
	@passed=0; failed=(); \
	for found in $$($(GREP_TESTS) -o '^func Fuzz[[:alnum:]_]*' . | sed 's/:func /:/' | sort); do \
		package=$${found%/*}; target=$${found##*:}; \
		[[ $$package =~ $(FUZZED) ]] || continue; \
		echo "fuzz $$package $$target"; \
		if go test -vet=off -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 100x "$$package"; \
			then passed=$$((passed + 1)); else failed+=("$$package $$target"); fi; \
	done; \
	[ $${#failed[@]} = 0 ] || printf 'FAIL %s\n' "$${failed[@]}"; \
	echo "$$passed passed, $${#failed[@]} failed"; \
	[ $${#failed[@]} = 0 ]

##@ Linters

lint: lint-console lint-clients lint-python lint-edri lint-deploy ## gofmt, go vet, staticcheck, lint-console, lint-clients, lint-python, lint-edri and lint-deploy
	@$(CHECK_FORMAT)
	for script in examples/common.sh examples/*/run; do bash -n $$script; done
	go vet -tags heavy,soak,mutants,packages,kubernetes ./...
	go run $(STATICCHECK) -tags heavy,soak,mutants,packages,kubernetes ./...
	@# bench is a module of its own, which "./..." leaves out. Its tests check the report and measure nothing.
	go vet -C bench ./...
	go test -C bench -vet=off ./...
	go run -C bench $(STATICCHECK) ./...

vulncheck: ## known vulnerabilities in the Go code that the programs call; it needs the internet
	go run $(GOVULNCHECK) ./...

# Without optimisation and debug information the dependencies compile much faster.
vet-platforms: ## before a release: go vet of the programs for Windows and macOS, and the libraries' tests on 32 bits
	for os in windows darwin; do GOOS=$$os CGO_ENABLED=0 go vet -gcflags='all=-N -l -dwarf=false' ./cmd/...; done
	GOARCH=386 CGO_ENABLED=0 go test ./messenger ./routetable

lint-clients: artemis jms vertx rabbitmq-java embedded-brokers ## the client programs and brokers of "make interop": javac's warnings, go vet and staticcheck
	classes=$$(mktemp -d) && trap 'rm -rf "$$classes"' EXIT && \
		javac -J-XX:TieredStopAtLevel=1 -Xlint -Werror -cp "$(JMS)/*" -d "$$classes" testdata/jms/*.java && \
		javac -J-XX:TieredStopAtLevel=1 -Xlint:all,-classfile -Werror -proc:none -cp "$(VERTX)/*" -d "$$classes" testdata/vertx/*.java && \
		javac -J-XX:TieredStopAtLevel=1 -Xlint:all,-classfile -Werror -proc:none -cp "$(RABBIT_JARS)/*" -d "$$classes" testdata/rabbitmqjava/*.java && \
		javac -J-XX:TieredStopAtLevel=1 -Xlint -Werror -proc:none -cp "$(ARTEMIS)/lib/*" -d "$$classes" testdata/core/*.java && \
		javac -J-XX:TieredStopAtLevel=1 -Xlint -Werror -proc:none -cp "$(BROKER_JARS)/*" -d "$$classes" testdata/brokers/*.java && \
		javac -J-XX:TieredStopAtLevel=1 -Xlint -Werror -proc:none -cp "$(OIDC_JARS)/*" -d "$$classes" testdata/artemis/*.java
	go vet -C testdata/sdk ./...
	go run -C testdata/sdk $(STATICCHECK) ./...
	go vet ./testdata/worker
	go run $(STATICCHECK) ./testdata/worker

PYTHON_CLIENTS = examples testdata/interop/azure testdata/interop/defaults testdata/interop/celery testdata/interop/pika testdata/interop/proton/sessions.py testdata/interop/rabbitmq testdata/interop/reconnecting testdata/interop/rembus/silent.py

lint-python: edri-tools ## ruff on the Python clients of brokers and on examples/, and mypy on the latter, with the rules of fingerpost-edri
	"$(EDRI_VENV)/bin/ruff" check --no-cache --config clients/python/pyproject.toml $(PYTHON_CLIENTS)
	"$(EDRI_VENV)/bin/ruff" format --no-cache --diff --quiet --config clients/python/pyproject.toml $(PYTHON_CLIENTS)
	@# rembus has no py.typed, and is not installed beside mypy.
	"$(EDRI_VENV)/bin/mypy" --cache-dir "$(EDRI_VENV)/mypy-cache" --config-file clients/python/pyproject.toml --ignore-missing-imports examples/*/*.py

lint-console: console-tools ## the console's linter and type checker, and whether its libraries are those of the lock file
	cd $(CONSOLE) && node_modules/.bin/biome ci --error-on-warnings static $(CURDIR)/testdata/interop/{console,rabbitmqjs,reconnecting,rhea,site}/*.mjs $(CURDIR)/testdata/relay/named.mjs $(CURDIR)/examples/*/*.mjs
	$(CONSOLE)/node_modules/.bin/tsc -p $(CONSOLE)
	@cd $(CONSOLE) && for lib in $(CONSOLE_LIBS); do \
		cmp "node_modules/$${lib%=*}" "static/lib/$${lib#*=}" || { echo "run make console-libs" >&2; exit 1; }; \
	done

console-libs: console-tools ## copy the libraries of the console's lock file to where the router embeds them
	cd $(CONSOLE) && rm -rf static/lib && mkdir static/lib && for lib in $(CONSOLE_LIBS); do \
		install -m 644 "node_modules/$${lib%=*}" "static/lib/$${lib#*=}"; \
	done

include internal/dev/tools.mk
include bench/bench.mk
include deploy/packaging/packages.mk
include deploy/helm/kubernetes.mk
include clients/python/tools.mk
include testdata/interop/rembus/tools.mk
include testdata/interop/azure/tools.mk
include testdata/interop/pika/tools.mk
include testdata/interop/celery/tools.mk
include testdata/interop/rabbitmq/tools.mk
include internal/dev/site/site.mk

# The commands of this project. "make test" is the whole suite; it installs what it needs (as root, on Debian).
SHELL       := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := build
MAKEFLAGS   += --no-print-directory

PYTHON      ?= /usr/bin/python3
SOAK        ?= 10m
SOAKRUN     ?= ^TestSoak
FUZZTIME    ?= 60s
BENCH       ?= .
STATICCHECK ?= honnef.co/go/tools/cmd/staticcheck@v0.8.2
RABBITMQ    ?= $(CURDIR)/.tools/rabbitmq

export PYTHON RABBITMQ

# go test, with the summary line "N passed, M failed" at the end.
SUMMED = go build -o bin/testsum ./internal/testutil/testsum && bin/testsum -- go test -json -race -vet=off -count=1

.PHONY: build docs test interop soak bench bench-table bench-router bench-relay bench-events bench-mesh fuzz lint parts broker

build: ## bin/router and bin/routectl
	go build -o bin/ ./cmd/router ./cmd/routectl

docs: ## regenerate docs/commands.md, docs/configuration.md and docs/metrics.md
	go test -vet=off -count=1 -run ReferencePage ./cmd/router ./internal/app ./internal/web -update-docs

test: parts ## the whole suite
	@$(SUMMED) -timeout 14m ./...

interop: parts broker ## foreign clients and bad peers, with more messages and the slow cases
	@$(SUMMED) -timeout 40m -tags heavy ./interop

soak: parts ## long runs, for SOAK=10m each: all, or SOAKRUN=regexp (TestSoakChaos)
	@SOAK=$(SOAK) $(SUMMED) -timeout 0 -tags heavy,soak -run '$(SOAKRUN)' ./interop

bench: ## benchmarks, all or BENCH=regexp
	go test -run '^$$' -bench '$(BENCH)' -benchmem ./...

bench-table: ## the routing table against its goals and against other matchers
	cd bench && go run .

bench-router: build ## a router against its goals: CPU, latency, memory (about ten minutes)
	@bin/routectl bench --goals $(BENCHFLAGS) || [ $$? = 1 ]

bench-relay: build ## the relay against its goals: CPU and memory of a router (about two minutes)
	@go build -o bin/ ./internal/testutil/doorbench && bin/doorbench -door relay $(BENCHFLAGS)

bench-events: build ## the event router against its goals: CPU, memory, replay, latency beside a stalled component (about two minutes)
	@go build -o bin/ ./internal/testutil/doorbench && bin/doorbench -door events $(BENCHFLAGS)

bench-mesh: build ## the mesh of Rembus against its goals: CPU, latency, how soon routers know (about two minutes), and the frames of a flood
	@go build -o bin/ ./internal/testutil/doorbench && bin/doorbench -door mesh $(BENCHFLAGS)
	@go test -count=1 -run 'FloodOnFiftyRouters' -v ./internal/adapter/mesh | grep 'links,'

fuzz: ## every fuzz target in turn, FUZZTIME=60s each
	@for p in $$(go list ./...); do \
		targets=$$(go test -list '^Fuzz' $$p); \
		for f in $$(grep '^Fuzz' <<<"$$targets" || true); do \
			echo "fuzz $$p $$f"; \
			go test -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 100x $$p; \
		done; \
	done

lint: ## gofmt, go vet (the programs also for Windows and macOS), staticcheck
	@bad=$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go')); \
		if [ -n "$$bad" ]; then echo "not formatted: $$bad"; exit 1; fi
	go vet -tags heavy,soak ./...
	@# Without optimisation and debug information the dependencies compile much faster.
	for os in windows darwin; do GOOS=$$os CGO_ENABLED=0 go vet -gcflags='all=-N -l -dwarf=false' ./cmd/...; done
	go run $(STATICCHECK) -tags heavy,soak ./...

# What the tests need beside Go. A part that cannot be had is an error: no test is left out for want of it.
parts:
	@need=(); \
	command -v gcc >/dev/null || need+=(gcc libc6-dev); \
	$(PYTHON) -c 'import websockets' 2>/dev/null || need+=(python3-websockets); \
	command -v node >/dev/null || need+=(nodejs); \
	command -v npm >/dev/null || need+=(npm); \
	$(PYTHON) -c 'import proton' 2>/dev/null || need+=(python3-qpid-proton libsasl2-modules); \
	$(PYTHON) -c 'import cbor2, websockets, cryptography' 2>/dev/null || need+=(python3-cbor2 python3-websockets python3-cryptography); \
	if [ $${#need[@]} -gt 0 ]; then \
		apt-get update -qq; \
		DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$${need[@]}"; \
	fi
	@for d in interop relay; do \
		cd $(CURDIR)/testdata/$$d; \
		cmp -s package-lock.json node_modules/.installed || { npm ci --silent && cp package-lock.json node_modules/.installed; }; \
	done
	@$(PYTHON) -c 'import proton, cbor2, websockets, cryptography'
	@node --version >/dev/null

# What "make interop" needs beside that: RabbitMQ, NATS and a browser. They are installed and not started; the tests start their own.
# RabbitMQ 4 comes from conda-forge into $(RABBITMQ), unless that directory exists. The others come from Debian.
broker:
	@if [ ! -e "$(RABBITMQ)" ]; then \
		command -v micromamba >/dev/null || { echo "RabbitMQ 4 is installed with micromamba, which is not on the PATH: install micromamba, or set RABBITMQ to a conda environment that has rabbitmq-server" >&2; exit 1; }; \
		micromamba create -q -y -p "$(RABBITMQ)" --override-channels -c conda-forge 'rabbitmq-server>=4.2,<5'; \
	fi
	@test -x "$(RABBITMQ)/lib/rabbitmq/sbin/rabbitmq-server" || { echo "$(RABBITMQ) has no rabbitmq-server: set RABBITMQ to a conda environment that has it, or to a directory that does not exist yet" >&2; exit 1; }
	@need=(); \
	command -v nats-server >/dev/null || need+=(nats-server); \
	command -v chromium >/dev/null || need+=(chromium); \
	if [ $${#need[@]} -gt 0 ]; then \
		apt-get update -qq; \
		DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y -qq --no-install-recommends "$${need[@]}"; \
	fi
	@command -v nats-server >/dev/null
	@command -v chromium >/dev/null

# The benchmarks. The Makefile at the root of the repository includes this file.

BENCH ?= .

HARNESS = go run -C bench .

# Builds the programs of commit RELEASE in $$release, a temporary directory that is removed when the recipe line ends.
BUILD_RELEASE = release=$$(mktemp -d) && trap 'rm -rf "$$release"' EXIT && git archive $(RELEASE) | tar -x -C "$$release" && \
	go build -C "$$release" -o . ./cmd/router ./cmd/routectl

.PHONY: bench bench-all bench-release bench-bulk bench-table bench-router bench-goals pgo bench-links bench-clients bench-relay bench-events bench-components bench-mesh

##@ Benchmarks

bench: ## benchmarks, all or BENCH=regexp
	go test -run '^$$' -bench '$(BENCH)' -benchmem ./...

bench-all: ## the suites of bench/ except bulk, brokers and haproxy-*; BENCHFLAGS='-update RESULTS.md' refreshes bench/RESULTS.md
	@$(BUILD_RELEASE) && $(HARNESS) -against "$$release/router" $(BENCHFLAGS)

bench-release: ## the instructions and the CPU per copy of this tree's router and of commit RELEASE; needs valgrind
	@$(BUILD_RELEASE) && $(HARNESS) -against "$$release/router" -only release $(BENCHFLAGS)

bench-bulk: ## routectl load and --file add with a million routes, beside commit RELEASE
	@$(BUILD_RELEASE) && $(HARNESS) -against "$$release/router" -only bulk $(BENCHFLAGS)

bench-table: ## the routing table, beside a map and other matchers
	@$(HARNESS) -only 'load|memory|hot|uniform|peers|edit|durable' $(BENCHFLAGS)

bench-router: ## AMQP: CPU, latency and memory; hops, chains, nats-server, pools, large groups, predicates, wildcards, TLS, client libraries, and commit RELEASE
	@$(BUILD_RELEASE) && $(HARNESS) -against "$$release/router" -count 7 \
		-only '^(amqp|quiet|dialled|chain|nats|pools|groups|predicates|wildcards|transports|clients|release|release-colossus|release-sharing)$$' $(BENCHFLAGS)

bench-goals: ## the rows of bench-router that bench/README.md gives a limit, and many quiet connections
	@$(BUILD_RELEASE) && $(HARNESS) -against "$$release/router" -count 7 -workload connections,hops,when-100,selector-100,wildcard \
		-only '^(quiet|dialled|chain|nats|predicates|wildcards|release|release-colossus)$$' $(BENCHFLAGS)

# routectl gets a copy, because programs share compiled packages only if their profiles are equal.
pgo: ## write default.pgo of both programs, the router's CPU profile by which the compiler then optimises them
	@$(HARNESS) -pgo ../cmd/router/default.pgo -count 1 -duration 2s -workload settled,unsettled,fanout-settled,fanout,hops,wildcard \
		-only '^(amqp|dialled|chain|wildcards|link-routes)$$' $(BENCHFLAGS) >/dev/null
	cp cmd/router/default.pgo cmd/routectl/default.pgo

bench-links: broker ## link routes: passed messages and clients beside HAProxy, and the throughput of Artemis and RabbitMQ beside a TCP relay
	@$(BUILD_RELEASE) && $(HARNESS) -against "$$release/router" -only 'link-routes|haproxy|brokers' $(BENCHFLAGS)

bench-clients: artemis ## the package messenger beside go-amqp, through a router and at Artemis
	@$(HARNESS) -only clients -count 7 $(BENCHFLAGS)

bench-relay: ## the Thuum relay
bench-events: ## the EDRI event router
bench-components: ## the KubeFox component broker
bench-relay bench-events bench-components:
	@$(HARNESS) -only $(@:bench-%=%) $(BENCHFLAGS)

bench-mesh: ## the Rembus mesh, and the number of frames in a flood
	@$(HARNESS) -only mesh $(BENCHFLAGS)
	@go test -count=1 -tags heavy -run 'FloodOnFiftyRouters' -v ./internal/adapter/mesh/linkstate | grep 'links,'

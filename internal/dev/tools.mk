# The targets that install what tests and linters need. The Makefile at the root of the repository includes this file.

# PYTHON is Debian's, because the tests of "make test" import Debian's modules.
PYTHON      ?= /usr/bin/python3
PYTHON_ENV  ?= $(CURDIR)/.tools/python$(PYTHON_VERSION)
RABBITMQ    ?= $(CURDIR)/.tools/rabbitmq
RABBITMQ3   ?= $(CURDIR)/.tools/rabbitmq3
ARTEMIS     ?= $(CURDIR)/.tools/artemis
JMS         ?= $(CURDIR)/.tools/jms
BROKER_JARS ?= $(CURDIR)/.tools/brokers
OIDC_JARS   ?= $(CURDIR)/.tools/artemis-oidc
VERTX       ?= $(CURDIR)/.tools/vertx
RABBIT_JARS ?= $(CURDIR)/.tools/rabbitmq-java

export PYTHON RABBITMQ RABBITMQ3 ARTEMIS JMS BROKER_JARS OIDC_JARS VERTX RABBIT_JARS

# Installs the Debian packages that the shell array "need" names, and starts none of their services.
APT_INSTALL = if [ $${\#need[@]} -gt 0 ]; then \
		[ "$$(id -u)" = 0 ] || { echo "Debian packages are missing. Install them as root, and try again: apt-get install $${need[*]}" >&2; exit 1; }; \
		echo "installing with apt-get: $${need[*]}"; \
		apt-get update -qq; \
		DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y -qq --no-install-recommends "$${need[@]}"; \
	fi

# $(call conda_install,VARIABLE,PACKAGES) installs packages of conda-forge into the directory that the variable names, unless it exists.
conda_install = if [ ! -e "$($(1))" ]; then \
		command -v micromamba >/dev/null || { echo "micromamba is not on the PATH: install it, or set $(1) to a directory whose bin has the programs of $(2)" >&2; exit 1; }; \
		micromamba create -q -y -p "$($(1))" --override-channels -c conda-forge $(2); \
	fi

# Installs the packages of the lock file in the current directory, unless that has been done.
NPM_INSTALL = command -v npm >/dev/null || { echo "npm is not on the PATH: install Node.js 26" >&2; exit 1; }; \
	if ! cmp -s package-lock.json node_modules/.installed; then \
		echo "installing with npm: the packages of $$PWD/package-lock.json, into node_modules there"; \
		npm ci --engine-strict --no-audit --no-fund --loglevel error >/dev/null; \
		cp package-lock.json node_modules/.installed; \
	fi

# The Python of the virtual environments. Rembus holds it at 3.14: orjson and DuckDB 1 have no wheels for 3.15.
PYTHON_VERSION := $(shell cat .python-version)

# Installs the requirements $(1) from PyPI into the virtual environment $(2). It is made anew when they or Python's version
# change, unless somebody else made it. If that Python is not on the PATH, it comes from conda-forge into $(PYTHON_ENV).
define INSTALL_VENV
	@if ! cat .python-version $(1) | cmp -s - "$(2)/.installed"; then \
		python=python$(PYTHON_VERSION); \
		if ! $$python -c 'import ensurepip' 2>/dev/null; then \
			$(call conda_install,PYTHON_ENV,python=$(PYTHON_VERSION)); \
			python="$(PYTHON_ENV)/bin/$$python"; \
		fi; \
		echo "installing with pip: the packages of $(1), into $(2)"; \
		if [ -f "$(2)/.installed" ]; then rm -r "$(2)"; fi; \
		[ -e "$(2)/bin/pip" ] || "$$python" -m venv "$(2)"; \
		"$(2)/bin/pip" install -q --disable-pip-version-check -r $(1); \
		cat .python-version $(1) >"$(2)/.installed"; \
	fi
endef

# The phase "validate" checks the versions of Java and Maven.
MAVEN = MAVEN_OPTS="-XX:TieredStopAtLevel=1 $${MAVEN_OPTS:-}" mvn -q -B validate

.PHONY: console-tools parts broker rabbitmq rabbitmq3 artemis jms vertx rabbitmq-java embedded-brokers java

console-tools:
	@cd $(CONSOLE); $(NPM_INSTALL)

# What the tests need beside Go and Node.js. A part that cannot be had is an error: no test is left out for want of it.
parts:
	@need=(); \
	command -v gcc >/dev/null || need+=(gcc libc6-dev); \
	$(PYTHON) -c 'import proton' 2>/dev/null || need+=(python3-qpid-proton libsasl2-modules); \
	command -v zsh >/dev/null || need+=(zsh); \
	command -v fish >/dev/null || need+=(fish); \
	[ -e /usr/share/bash-completion/bash_completion ] || need+=(bash-completion); \
	$(PYTHON) -c 'import cbor2, websockets, cryptography' 2>/dev/null || need+=(python3-cbor2 python3-websockets python3-cryptography); \
	$(APT_INSTALL)
	@cd testdata/interop; $(NPM_INSTALL)
	@cd testdata/relay; $(NPM_INSTALL)
	@$(PYTHON) -c 'import proton, cbor2, websockets, cryptography'

# What "make interop" needs beside that: RabbitMQ, Artemis, JMS clients, NATS, HAProxy and a browser. They are installed and not started; the tests
# start their own. NATS, HAProxy and the browser come from Debian, as do the tools for network namespaces.
broker: rabbitmq rabbitmq3 artemis jms vertx rabbitmq-java embedded-brokers
	@need=(); \
	command -v nats-server >/dev/null || need+=(nats-server); \
	PATH=$$PATH:/usr/sbin command -v haproxy >/dev/null || need+=(haproxy); \
	PATH=$$PATH:/usr/sbin command -v tc >/dev/null || need+=(iproute2); \
	PATH=$$PATH:/usr/sbin command -v nft >/dev/null || need+=(nftables); \
	command -v chromium >/dev/null || need+=(chromium); \
	$(APT_INSTALL)
	@command -v nats-server >/dev/null
	@command -v chromium >/dev/null

# RabbitMQ 4 comes from conda-forge into $(RABBITMQ), unless that directory exists.
RABBITMQ_PACKAGE = 'rabbitmq-server>=4.2,<5'
rabbitmq:
	@$(call conda_install,RABBITMQ,$(RABBITMQ_PACKAGE))
	@test -x "$(RABBITMQ)/lib/rabbitmq/sbin/rabbitmq-server" || { echo "$(RABBITMQ) has no rabbitmq-server: set RABBITMQ to a conda environment that has it, or to a directory that does not exist yet" >&2; exit 1; }

# RabbitMQ 3 is installed in the same way, for its shovel.
RABBITMQ3_PACKAGE = 'rabbitmq-server=3.13.7'
rabbitmq3:
	@$(call conda_install,RABBITMQ3,$(RABBITMQ3_PACKAGE))
	@test -x "$(RABBITMQ3)/lib/rabbitmq/sbin/rabbitmq-server" || { echo "$(RABBITMQ3) has no rabbitmq-server: set RABBITMQ3 to a conda environment that has it, or to a directory that does not exist yet" >&2; exit 1; }

# ActiveMQ Artemis comes from Maven Central into $(ARTEMIS), unless that directory exists.
artemis: java
	@if [ ! -e "$(ARTEMIS)" ]; then \
		mkdir -p "$(dir $(ARTEMIS))"; download=$$(mktemp -d "$(ARTEMIS).XXXXXX"); trap 'rm -rf "$$download"' EXIT; \
		$(MAVEN) -f testdata/jms/pom.xml dependency:copy@artemis -DoutputDirectory="$$download"; \
		tar -xzf "$$download"/*.tar.gz -C "$$download"; \
		mv "$$download"/*/ "$(ARTEMIS)"; \
	fi
	@test -f "$(ARTEMIS)/lib/artemis-boot.jar" || { echo "$(ARTEMIS) has no lib/artemis-boot.jar: set ARTEMIS to an unpacked distribution of ActiveMQ Artemis, or to a directory that does not exist yet" >&2; exit 1; }

# Copies the jars of the pom $(1) from Maven Central into $(2). They are replaced when the pom changes, unless somebody else put them there.
define INSTALL_JARS
	@if [ -f "$(2)/.installed" ] && ! cmp -s $(1) "$(2)/.installed"; then rm -r "$(2)"; fi
	@if [ ! -e "$(2)" ]; then \
		mkdir -p "$(dir $(2))"; download=$$(mktemp -d "$(2).XXXXXX"); trap 'rm -rf "$$download"' EXIT; \
		$(MAVEN) -f $(1) dependency:copy-dependencies -DoutputDirectory="$$download"; \
		cp $(1) "$$download/.installed"; \
		mv "$$download" "$(2)"; \
	fi
endef

# Qpid JMS and Spring.
jms: java
	$(call INSTALL_JARS,testdata/jms/pom.xml,$(JMS))

# Vert.x's AMQP client.
vertx: java
	$(call INSTALL_JARS,testdata/vertx/pom.xml,$(VERTX))

# Spring AMQP and RabbitMQ's Java client.
rabbitmq-java: java
	$(call INSTALL_JARS,testdata/rabbitmqjava/pom.xml,$(RABBIT_JARS))

# ActiveMQ Classic, Qpid Broker-J, and an Artemis that is new enough to check tokens.
embedded-brokers: java
	$(call INSTALL_JARS,testdata/brokers/pom.xml,$(BROKER_JARS))
	$(call INSTALL_JARS,testdata/artemis/pom.xml,$(OIDC_JARS))

java:
	@{ command -v javac && command -v mvn; } >/dev/null || { echo "javac or mvn is not on the PATH: install a JDK 25 and Maven 3.10" >&2; exit 1; }

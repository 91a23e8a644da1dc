# Walbridge. Bare `make` prints what it can do.
SHELL := /bin/bash
.DEFAULT_GOAL := help
.PHONY: help demo test test-integration check bench e2e fuzz build agent kafka package image vuln generate baseline tools clean

GO_VERSION  := 1.26
BUF_VERSION := 1.75.0
KAFKA       := 4.4.0
CACHE       := $(CURDIR)/.cache
BIN         := $(CACHE)/bin
JARS        := java-shim/agent/target/walbridge-agent.jar java-shim/verify/target/walbridge-verify.jar
export PATH := $(BIN):$(CACHE)/npm/node_modules/.bin:$(PATH)

# What CI runs brokers of: the oldest, one between and the newest; WALBRIDGE_VERSIONS=all is every one that has a pom.
KAFKAS      := $(sort $(patsubst integration/harness/kafka/%/pom.xml,%,$(wildcard integration/harness/kafka/*/pom.xml)))
TESTED      := $(if $(filter all,$(WALBRIDGE_VERSIONS)),$(KAFKAS),$(firstword $(KAFKAS)) $(word 3,$(KAFKAS)) $(lastword $(KAFKAS)) $(filter-out mixed,$(KAFKA)))

# The scenarios that e2e knows by name.
SCENARIOS := $(shell sed -n 's/^\t{"\([a-z0-9-]*\)", .*/\1/p' integration/e2e/scenarios.go)
WITHOUT_BROKER := daemon hostile package image

# The stores that the demo knows by name.
STORES := $(shell sed -n 's/^\t"\([a-z0-9]*\)": *start.*/\1/p' integration/demo/stores.go)

# Two heavy jobs at once is what a small machine carries. A cluster of three brokers is more than that: end-to-end tests run
# one package after the other.
GOTEST := go test -p 2

help: ## print this
	@echo "make <target>:"
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/  \1 \2/p' Makefile | awk '{n = $$1; $$1 = ""; printf "  %-18s%s\n", n, $$0}'
	@echo "Variables: ONLY=<name> for bench, e2e and fuzz; FUZZTIME=30s; ZONES=azure, gcs or s3 for demo; KAFKA=4.0.2 or mixed for e2e;"
	@echo "  MINUTES=60 and SEED=1 for e2e ONLY=chaos and ONLY=lifecycle; ROUNDS=50 for e2e ONLY=restore and ONLY=power-loss;"
	@echo "  PAIRS=1 for bench ONLY=clients: a shortened run;"
	@echo "  CASES=<regular expression> for e2e: only some cases of the scenario that ONLY names;"
	@echo "  WALBRIDGE_VERSIONS=all for test-integration: every supported Kafka, JDK and javaagent, not only the oldest and the newest."

demo: ## switch Walbridge on under three stock Kafka brokers, and see their traffic between zones go
	$(if $(filter-out $(STORES),$(ZONES)),$(error ZONES=$(ZONES): must be one of $(STORES)))
	@tools/need go java javac mvn
	@tools/stage build $(MAKE) --no-print-directory build
	@tools/stage agent $(MAKE) --no-print-directory agent
	@tools/stage kafka integration/harness/kafka/install $(KAFKA)
	@$(if $(filter s3,$(ZONES)),tools/stage versitygw integration/harness/versitygw/install)
	@$(if $(filter azure,$(ZONES)),tools/stage azurite integration/harness/azurite/install)
	@go build -o bin/demo ./integration/demo
	@bin/demo $(if $(ZONES),-zones $(ZONES)) $(DEMO)

test: ## run the Go and Java unit tests, and a smoke test on three brokers
	@tools/need go gcc java javac mvn
	@tools/stage unit $(GOTEST) -short -race $$(go list ./... | grep -v /integration)
	@tools/stage kafka $(MAKE) --no-print-directory kafka
	@tools/stage java tools/mvn -ntp verify
	@tools/stage build $(MAKE) --no-print-directory build
	@tools/stage smoke go test -count=1 ./integration/smoke

# The packages that -short abbreviates: they also test against real S3 and Azure servers, or run more simulated schedules.
LONG_UNIT = $(sort $(dir $(shell grep -rl --include='*_test.go' testing.Short ./backends ./bench ./cmd ./pool ./server)))

test-integration: ## run the tests with real brokers, S3 and Azure servers, and packages
	@tools/need go gcc java javac mvn npm curl dpkg-deb
	@tools/stage tools $(MAKE) --no-print-directory tools
	@tools/stage versitygw integration/harness/versitygw/install
	@tools/stage s3mock integration/harness/s3mock/install
	@tools/stage azurite integration/harness/azurite/install
	@tools/stage long-unit $(GOTEST) -race $(LONG_UNIT)
	@tools/stage build $(MAKE) --no-print-directory build agent kafka
	@tools/stage manifests go test -C tools ./manifests
	@tools/stage end-to-end tools/end-to-end $$(go list ./integration/... | grep -v /smoke)

check: ## what must hold before a test runs: format, vet, lint, generated code, compatibility
	@tools/need go npm
	@tools/stage tools $(MAKE) --no-print-directory tools
	@tools/stage format bash -c 'out=$$(gofmt -l $$(git ls-files "*.go")) && [ -z "$$out" ] || { echo "not gofmt-ed: $$out"; exit 1; }'
	@tools/stage tidy go mod tidy -diff
	@tools/stage vet go vet ./...
	@tools/stage staticcheck staticcheck ./...
	@tools/stage buf bash -c 'buf lint && buf format -d --exit-code && buf breaking --against proto/baseline.json'
	@tools/stage generated tools/generated-fresh
	@tools/stage vuln tools/vuln

bench: ## measure against a baseline in the same run; ONLY=core, s3, gcs, broker, followers, clients, lifecycle, restore or rf1
	@tools/need go
	@$(if $(filter-out broker followers clients rf1,$(ONLY)),,$(MAKE) --no-print-directory agent kafka)
	@$(if $(filter-out clients,$(ONLY)),,bench/clients/install $(KAFKA))
	@go build -o bin/bench ./bench
	@bin/bench $(if $(ONLY),-only $(ONLY)) $(if $(PAIRS),-pairs $(PAIRS))

e2e: ## run the end-to-end tests; ONLY=<scenario of integration/e2e> or a regular expression of test names
	@tools/need go $(if $(filter $(WITHOUT_BROKER),$(ONLY)),,java javac mvn)
	@$(if $(filter $(SCENARIOS),$(ONLY)),,tools/matches '$(ONLY)' $(SCENARIOS))
	@$(MAKE) --no-print-directory build $(if $(filter $(WITHOUT_BROKER),$(ONLY)),,agent kafka) $(if $(filter package image,$(ONLY)),agent tools)
	@$(if $(filter stock-versions,$(ONLY)),integration/harness/kafka/install $(KAFKAS))
	@$(if $(filter zone-reads,$(ONLY)),integration/zonereads/install)
	@$(if $(filter $(SCENARIOS),$(ONLY)),KAFKA=$(KAFKA) go run ./integration/e2e -only '$(ONLY)' -cases '$(CASES)', \
	  KAFKA=$(KAFKA) go test -count=1 -timeout 30m -v ./integration/... $(if $(ONLY),-run '$(ONLY)'))

fuzz: ## fuzz everything that parses, FUZZTIME each (default 30s); ONLY=<FuzzTarget>
	@tools/need go
	@tools/fuzz '$(or $(FUZZTIME),30s)' '$(ONLY)'

build: ## build the daemon into bin/
	@tools/need go
	@CGO_ENABLED=0 go build -trimpath -buildvcs=false -o bin/walbridge ./cmd/walbridge # static: it also runs on hosts with an older glibc

agent: $(JARS) ## build walbridge-agent.jar, without its tests

# Only where a source is newer: the tests' brokers run from these, and a document's test may run this meanwhile.
SOURCES := java-shim/pom.xml $(wildcard java-shim/*/pom.xml) $(shell find java-shim/*/src/main proto/walbridge -type f)
$(JARS) &: $(filter-out %.go,$(SOURCES))
	@tools/need java javac mvn
	@tools/mvn -q package -DskipTests
	@touch $(JARS)

kafka: ## fetch the stock brokers that the tests use
	@integration/harness/kafka/install $(TESTED)

package: tools ## build deb, rpm and tar for amd64 and arm64 into dist/
	@$(MAKE) --no-print-directory agent
	@tools/package dist amd64 arm64

image: tools ## build container images for amd64 and arm64 into dist/, without Docker
	@$(MAKE) --no-print-directory agent
	@tools/image dist amd64 arm64

vuln: tools ## look for known vulnerabilities in what the daemon uses
	@tools/vuln

generate: tools ## generate the Go code of the .proto files
	@buf generate

baseline: tools ## accept the .proto files as the new baseline; takes an ADR
	@buf build --exclude-source-info -o proto/baseline.json

tools: $(BIN)/staticcheck $(CACHE)/npm/node_modules/.bin/buf ## build the pinned tools into .cache/

# Two builds at a time would be two of staticcheck's size; `tool` is every tool that tools/go.mod names.
$(BIN)/staticcheck: tools/go.mod tools/go.sum
	@tools/need go
	@mkdir -p $(BIN)
	@go build -C tools -o $(BIN) tool
	@touch $@

$(CACHE)/npm/node_modules/.bin/buf: Makefile
	@tools/need npm
	@npm install --silent --no-save --no-package-lock --prefix $(CACHE)/npm @bufbuild/buf@$(BUF_VERSION)
	@touch $@

clean: ## remove what was built, but not the caches
	@rm -rf bin dist java-shim/*/target

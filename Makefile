# Walbridge. Run `make` to list the targets; CONTRIBUTING.md describes the test tiers.
SHELL := /bin/bash
.DEFAULT_GOAL := help
.PHONY: help demo test test-integration test-soak check check-macos format bench benchstat fuzz build agent package image vuln generate baseline \
	tools ci-deps clean
.NOTPARALLEL:
MAKEFLAGS += --no-print-directory

# Pinned tools. Each is installed into .cache/ by the first target that needs it.
buf                := @bufbuild/buf@1.75.0
actionlint         := github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
benchstat          := golang.org/x/perf/cmd/benchstat@v0.0.0-20260908200009-22c9c6c9d4da
fake-gcs-server    := github.com/fsouza/fake-gcs-server@v1.56.1
golangci-lint      := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
goreleaser         := goreleaser=2.11.2
gotestsum          := gotest.tools/gotestsum@v1.13.0
govulncheck        := golang.org/x/vuln/cmd/govulncheck@v1.9.0
grpcurl            := github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.4
protoc-gen-go      := google.golang.org/protobuf/cmd/protoc-gen-go@v1.36.12
protoc-gen-go-grpc := google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2

CACHE   := $(CURDIR)/.cache
BIN     := $(CACHE)/bin
HARNESS := integration/harness
JARS    := java-shim/agent/target/walbridge-agent.jar java-shim/verify/target/walbridge-verify.jar
export PATH := $(BIN):$(CACHE)/npm/node_modules/.bin:$(PATH)

# Everything except the race detector uses the release's flags (static, reproducible), and so shares one build cache.
export CGO_ENABLED := 0
export GOFLAGS += -trimpath -buildvcs=false

KAFKAS  := $(sort $(patsubst $(HARNESS)/kafka/%/pom.xml,%,$(wildcard $(HARNESS)/kafka/*/pom.xml)))
MINUTES := 60
SUITES  := relay upload recovery daemon compat packaging backends
# RUN is a regular expression: do not expand a `$` in it.
export WALBRIDGE_RUN := $(value RUN)
export WALBRIDGE_KAFKA := $(KAFKA)
export WALBRIDGE_MINUTES := $(MINUTES)
export WALBRIDGE_SEED := $(or $(SEED),$(WALBRIDGE_SEED))
unexport RUN

# $(call validate,VARIABLE,VALUES) stops make unless the variable is empty or has one of the values.
validate = $(if $(filter-out $(2),$($(1)))$(word 2,$($(1))),$(error $(1)=$($(1)): must be one of $(2)))
$(call validate,KAFKA,$(KAFKAS) mixed)
$(call validate,SUITE,$(SUITES) smoke unit)
$(call validate,ZONES,express s3 gcs)
$(if $(shell grep -xE '[1-9][0-9]*' <<<'$(MINUTES)'),,$(error MINUTES=$(MINUTES): must be a positive integer))

# These tests of the packaging suite install their own platform, and need none of the suite's other servers and tools.
PLATFORM_TEST := $(filter TestSystemd TestKubernetes TestTerraform,$(firstword $(subst /, ,$(WALBRIDGE_RUN))))
SUITE ?= $(if $(PLATFORM_TEST),packaging)

# $(call selected,SUITES) is non-empty if one of the suites will run.
selected = $(filter $(1),$(or $(SUITE),$(SUITES)))
packages-backends := ./backends/...
packages-relay    := ./$(HARNESS)/netns ./integration/relay
# Every package that is in no other suite, for the soak tier.
packages-unit      = $(shell go list -tags integration,soak ./... | grep -vE '/walbridge/(backends(/|$$)|integration/($(subst $() ,|,$(SUITES)))$$)')
PACKAGES = $(foreach suite,$(or $(SUITE),$(SUITES)),$(or $(packages-$(suite)),./integration/$(suite)))

help: ## list the targets
	@echo "make <target>:"
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/\1 \2/p' Makefile | awk '{n = $$1; $$1 = ""; printf "  %-18s%s\n", n, $$0}'
	@echo "SUITE: $(SUITES) smoke unit"
	@echo "KAFKA: $(KAFKAS) mixed"

demo: ## show and cut the cross-AZ traffic of three stock brokers [ZONES=s3|gcs]
	@tools/need go java javac mvn
	@tools/stage build $(MAKE) build
	@tools/stage agent $(MAKE) agent
	@tools/stage kafka $(HARNESS)/kafka/install $(lastword $(KAFKAS))
	@$(if $(filter s3,$(ZONES)),tools/stage versitygw $(HARNESS)/versitygw/install)
	@go build -o bin/demo ./integration/demo
	@bin/demo $(if $(ZONES),-zones $(ZONES))

test: ## run the Go and Java unit tests, and a smoke test on three brokers [RUN=regex: only these Go unit tests]
	@tools/need go gcc java javac mvn
	@$(MAKE) -s $(BIN)/gotestsum $(BIN)/testgate
	@# The relay suite has the long simulations, without the race detector.
	@tools/stage unit tools/race tools/gotest unit -short -race -p 4 $(if $(WALBRIDGE_RUN),,-skip 'TestScale/(any|overload|pause|90_brokers)') ./...
ifeq ($(WALBRIDGE_RUN),)
	@# The agent's hook tests load the jars of every supported version.
	@tools/stage kafka $(HARNESS)/kafka/install
	@tools/stage java tools/mvn -ntp verify
	@tools/stage build $(MAKE) build
	@tools/stage smoke tools/gotest smoke -tags integration ./integration/smoke
endif

.PHONY: suite-deps suite-user
# With RUN, the selected tests may not need root; if they do, they skip and the run fails.
suite-user:
	@$(if $(WALBRIDGE_RUN),,$(if $(call selected,relay packaging),tools/need root))

suite-deps: suite-user $(BIN)/gotestsum $(BIN)/testgate
ifneq ($(PLATFORM_TEST),)
	@$(MAKE) -s $(if $(filter TestTerraform,$(PLATFORM_TEST)),build,agent package-tools)
	@$(if $(filter TestKubernetes,$(PLATFORM_TEST)),$(HARNESS)/kafka/install $(lastword $(KAFKAS)))
else
	@$(MAKE) -s build agent
	@$(HARNESS)/kafka/install
	@$(if $(call selected,relay),$(HARNESS)/librdkafka/install && $(HARNESS)/frameworks/install && $(HARNESS)/upstream/install)
	@$(if $(call selected,daemon packaging),tools/need chromium-headless-shell prometheus promtool systemd-analyze curl dpkg-deb && $(MAKE) -s tools)
	@$(if $(call selected,packaging),$(MAKE) -s package-tools)
	@$(if $(call selected,backends packaging),echo $(patsubst %,$(HARNESS)/%/install,versitygw s3mock azurite) | xargs -n 1 -P 3 sh)
endif

test-integration: export WALBRIDGE_TIER := integration
test-integration: ## run the suites with real brokers and S3 and Azure servers [SUITE=relay] [RUN=regex] [KAFKA=4.0.2]
	@tools/stage setup $(MAKE) suite-deps
ifeq ($(WALBRIDGE_RUN),)
	@$(if $(call selected,packaging),tools/stage tools-module env -C tools ./gotest tools ./...)
	@$(if $(call selected,relay),tools/stage scale env WALBRIDGE_RUN=TestScale tools/gotest scale -short ./cmd/walbridge/internal/savings)
	@$(if $(call selected,compat),tools/stage java tools/mvn -ntp -Pintegration -pl shim -am verify)
endif
	@tools/stage integration tools/gotest integration -tags integration -p 1 -timeout 50m $(PACKAGES)

test-soak: export WALBRIDGE_TIER := soak
test-soak: $(if $(call selected,backends),$(BIN)/fake-gcs-server) ## run full simulations, chaos, all versions, wall-clock bounds and fuzzing [SUITE=unit] [RUN=regex] [MINUTES=60] [SEED=1]
	@tools/stage setup $(MAKE) suite-deps $(if $(call selected,relay),bin/walbridge-x5 bin/walbridge-x40)
	@tools/stage soak tools/gotest soak -tags integration,soak -p 1 -timeout $$((240 + 3 * $(MINUTES)))m $(if $(SUITE),$(PACKAGES),./...)
ifeq ($(WALBRIDGE_RUN)$(filter-out unit,$(SUITE)),)
	@tools/stage race tools/race tools/gotest race -race -timeout 2h ./...
	@tools/stage java tools/mvn -ntp -Pintegration verify
	@tools/stage fuzz $(MAKE) fuzz
endif

check: ## check formatting, lint, generated code and protobuf compatibility
	@tools/need go npm java mvn
	@tools/stage tools $(MAKE) -s generators $(BIN)/golangci-lint $(BIN)/actionlint
	@tools/stage tidy go mod tidy -diff
	@tools/stage golangci-lint golangci-lint run
	@tools/stage spotless tools/mvn -q spotless:check
	@tools/stage actionlint actionlint
	@tools/stage buf bash -c 'buf lint && buf format -d --exit-code && buf breaking --against proto/baseline.json'
	@tools/stage generated tools/generated-fresh

check-macos: ## check that the CLI and its tests compile for macOS; takes minutes the first time
	@tools/need go
	@GOOS=darwin GOARCH=arm64 go vet ./cmd/...

format: generators ## format the Go, Java and protobuf sources
	@gofmt -w $$(git ls-files '*.go')
	@tools/mvn -q spotless:apply
	@buf format -w

bench: build ## measure against a baseline [ONLY=relay|daemon|clients|gcs|core|restore] [QUICK=1] [OUTPUT=json]
	@$(if $(filter-out relay clients restore,$(ONLY)),,$(MAKE) -s agent >&2 && $(HARNESS)/kafka/install $(lastword $(KAFKAS)) >&2)
	@$(if $(filter-out relay daemon,$(ONLY)),,$(MAKE) -s bin/walbridge-x5)
	@$(if $(filter-out clients,$(ONLY)),,bench/clients/install $(lastword $(KAFKAS)) >&2)
	@go build -o bin/bench ./bench
	@bin/bench $(if $(ONLY),-only $(ONLY)) $(if $(QUICK),-quick) $(if $(OUTPUT),-output $(OUTPUT))

# The daemon for time-scaled runs.
bin/walbridge-x%: build
	@go build -ldflags '-X github.com/walbridge/walbridge/server/daemon.timeScale=$*' -o $@ ./cmd/walbridge

benchstat: $(BIN)/benchstat ## compare the Go benchmarks of the working tree with those of a commit [BASE=HEAD] [RUN=regex]
	@tools/benchstat-diff '$(or $(BASE),HEAD)' "$${WALBRIDGE_RUN:-.}"

fuzz: ## fuzz every parser [ONLY=FuzzScan] [FUZZTIME=30s]
	@tools/need go
	@tools/fuzz '$(or $(FUZZTIME),30s)' '$(ONLY)'

build: ## build the daemon into bin/
	@tools/need go
	@go build -o bin/walbridge ./cmd/walbridge

agent: $(JARS) ## build walbridge-agent.jar without running its tests

# Rebuild only when a source has changed: test brokers may be running from these jars.
SOURCES := java-shim/pom.xml $(wildcard java-shim/*/pom.xml) $(shell find java-shim/*/src/main proto/walbridge -type f)
$(JARS) &: $(filter-out %.go,$(SOURCES))
	@tools/need java javac mvn
	@tools/mvn -q package -DskipTests
	@touch $(JARS)

package: package-tools agent ## build all release files into dist/: deb, rpm, archives, images and checksums [VERSION=1.2.3]
	@rm -rf dist
	@tools/package dist
	@tools/image dist

image: package-tools agent ## build only the container images into dist/, without Docker [VERSION=1.2.3]
	@rm -rf dist
	@tools/image dist

vuln: $(BIN)/govulncheck ## scan the Go dependencies for known vulnerabilities; needs access to vuln.go.dev
	@govulncheck ./...

generate: generators ## generate Go code from the .proto files
	@buf generate

baseline: generators ## accept the .proto files as the compatibility baseline; requires an ADR
	@buf build --exclude-source-info -o proto/baseline.json

tools: $(BIN)/grpcurl ## build grpcurl into .cache/bin

ci-deps: ## install the Debian packages that all tiers need; requires root
	@.ci/install

clean: ## remove build output, but not .cache/
	@rm -rf bin dist java-shim/*/target

.PHONY: generators package-tools
package-tools: $(BIN)/goreleaser $(BIN)/ociarchive
generators: $(BIN)/protoc-gen-go $(BIN)/protoc-gen-go-grpc $(CACHE)/npm/node_modules/.bin/buf

# A tool is either pinned above or a directory of the tools module. Disabling optimization saves a third of the build time.
$(BIN)/%: Makefile tools/go.mod $(wildcard tools/*/*.go)
	@tools/need go
	@GOBIN=$(BIN) go install -C tools -gcflags='github.com/...=-N -l' -ldflags=-w $(or $($*),./$*)
	@touch $@

$(CACHE)/npm/node_modules/.bin/buf: Makefile
	@tools/need npm
	@npm install --silent --no-save --no-package-lock --prefix $(CACHE)/npm $(buf)
	@touch $@

$(BIN)/goreleaser: Makefile
	@tools/need micromamba
	@micromamba create --quiet --yes --override-channels --channel conda-forge --prefix $(CACHE)/goreleaser $(goreleaser)
	@install -D $(CACHE)/goreleaser/bin/goreleaser $@

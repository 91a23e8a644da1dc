# Runs the steps of the release tier, which steps.mk defines. The Makefile includes this file.
include tools/release/steps.mk

STEPS := $(or $(STEP),$(if $(NIGHTLY),$(NIGHTLY_STEPS),$(RELEASE_STEPS)))
$(call validate,STEP,$(RELEASE_STEPS) $(NIGHTLY_STEPS))

# These variables change what a step tests.
OVERRIDES := $(strip $(if $(WALBRIDGE_RUN),RUN) $(if $(KAFKA),KAFKA) $(if $(ROUNDS),ROUNDS) $(if $(WALBRIDGE_SEED),SEED))

# The timeout only ends a test that hangs. It leaves room for a busy machine and for empty caches.
STEP_TIMEOUT = $(if $(filter $(@:step-%=%),$(NIGHTLY_STEPS)),210m,90m)
step-%: export WALBRIDGE_TIER := release

.PHONY: test-release release-steps
test-release:
	@$(if $(STEP),,$(if $(OVERRIDES),$(error $(firstword $(OVERRIDES)) requires STEP; `make release-steps` lists the steps)))
	@tools/stage $@/tools $(MAKE) -s test-tools
	@$(MAKE) -s --keep-going $(addprefix stage-,$(STEPS))
	@echo "All steps passed."

stage-%:
	@tools/stage test-release/$* $(MAKE) -s step-$*

release-steps:
	@printf '%s\n' $(STEPS)

# The prerequisites of the steps.
.PHONY: brokers gcs-server
brokers: build agent install-kafka
gcs-server: $(BIN)/fake-gcs-server

# install-NAME runs the installer of a directory of the harness.
install-%:
	@$(HARNESS)/$*/install

# need-TOOL fails if a tool is missing, and need-root unless the user is root.
need-%:
	@tools/need $*

# debian-TOOL installs the Debian packages of a tool that only the release tier needs.
debian-%:
	@.ci/install $*

# The recipes of the steps. The -run pattern has an alternative for each test, so that tools/testgate fails the step if a
# test does not run.
go-step = WALBRIDGE_KAFKA=$(KAFKA) WALBRIDGE_ROUNDS=$(ROUNDS) WALBRIDGE_RUN=$${WALBRIDGE_RUN:-'$(call run-pattern,$(2))'} \
	tools/gotest -tags integration,release -count=1 -p 1 -timeout $(STEP_TIMEOUT) $(1)
command-step = $(if $(filter-out SEED,$(OVERRIDES)),$(error RUN, KAFKA and ROUNDS do not apply to the step $(@:step-%=%)))$(1)
rounds-step = $(if $(filter-out SEED ROUNDS,$(OVERRIDES)),$(error RUN and KAFKA do not apply to the step $(@:step-%=%)))$(1)

# $(call run-pattern,TestA TestB/c) is ^TestA$|^TestB$/^c$.
run-pattern = $(subst $() ,|,$(patsubst %,^%$$,$(subst /,$$/^,$(1))))

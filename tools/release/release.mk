# Runs the steps of the release tier, which steps.mk defines. The Makefile includes this file.
include tools/release/steps.mk

STEPS := $(or $(STEP),$(if $(NIGHTLY),$(NIGHTLY_STEPS),$(RELEASE_STEPS)))
$(call validate,STEP,$(RELEASE_STEPS) $(NIGHTLY_STEPS))

# A step that passes leaves a stamp file in this directory. Its name identifies the commit and the uncommitted changes,
# including new files, so a pass never counts for other code.
STAMPS = $(CACHE)/release/$(shell { git rev-parse HEAD && git diff HEAD && \
	git ls-files --others --exclude-standard | git hash-object --stdin-paths; } | git hash-object --stdin | cut -c -12)

# These variables change what a step tests, so a run with one of them leaves no stamp. SEED reduces a simulation to one seed.
OVERRIDES := $(strip $(if $(WALBRIDGE_RUN),RUN) $(if $(KAFKA),KAFKA) $(if $(ROUNDS),ROUNDS) $(if $(WALBRIDGE_SEED),SEED))

# The timeout only ends a test that hangs. It leaves room for a busy machine and for empty caches.
STEP_TIMEOUT = $(if $(filter $(@:step-%=%),$(NIGHTLY_STEPS)),210m,90m)
step-%: export WALBRIDGE_TIER := release

.PHONY: test-release release-status
test-release:
	@$(if $(STEP),,$(if $(OVERRIDES),$(error $(firstword $(OVERRIDES)) requires STEP; `make release-status` lists the steps)))
	@$(if $(OVERRIDES),,$(if $(STEP),rm -f $(STAMPS)/$(STEP)))
	@tools/stage $@/tools $(MAKE) -s test-tools
ifeq ($(OVERRIDES),)
	@$(MAKE) -s --keep-going $(addprefix $(STAMPS)/,$(STEPS))
	@echo "$(words $(STEPS)) of $(words $(STEPS)) steps have passed."
else
	@tools/stage $@/$(STEP) $(MAKE) -s step-$(STEP)
endif

$(CACHE)/release/%:
	@tools/stage test-release/$(@F) $(MAKE) -s step-$(@F)
	@mkdir -p $(@D) && touch $@

release-status:
	@printf '%-26s %s\n' $(foreach stamp,$(addprefix $(STAMPS)/,$(STEPS)),$(notdir $(stamp)) $(if $(wildcard $(stamp)),passed,pending))

# The recipes of the steps. The -run pattern has an alternative for each test, so that tools/testgate fails the step if a
# test does not run.
go-step = WALBRIDGE_KAFKA=$(KAFKA) WALBRIDGE_ROUNDS=$(ROUNDS) WALBRIDGE_RUN=$${WALBRIDGE_RUN:-'$(call run-pattern,$(2))'} \
	tools/gotest -tags integration,release -count=1 -p 1 -timeout $(STEP_TIMEOUT) $(1)
command-step = $(if $(filter-out SEED,$(OVERRIDES)),$(error RUN, KAFKA and ROUNDS do not apply to the step $(@:step-%=%)))$(1)

# $(call run-pattern,TestA TestB/c) is ^TestA$|^TestB$/^c$.
run-pattern = $(subst $() ,|,$(patsubst %,^%$$,$(subst /,$$/^,$(1))))

# The steps of the release tier, in the order in which they run: short ones first, and those that need a special host last.
#
# The target step-NAME defines a step. Its prerequisites install and build what the step needs, and its recipe is one of:
#
#   $(call go-step,PACKAGES,TESTS)   runs the Go tests; TEST/NAME runs one subtest
#   $(call command-step,COMMAND)     runs any other command
#
# steps_test.go checks that a step runs each test that is tagged `release` or `nightly`.

# Attacks on the daemon's socket, and hostile names in the HTML report.
step-hostile-clients: build debian-chromium
	$(call go-step,./integration/daemon,TestHostileClients TestReportInBrowser)

# The figures of the sizing guide.
step-sizing:
	$(call go-step,./report/plan/relaycost,TestSizingGuide)

# The agent disables itself on a Kafka that it does not support.
step-unsupported-kafka: brokers
	$(call go-step,./integration/compat ./integration/harness/kafka,TestUnsupportedKafka TestUntestedKafka TestBrokenAgentJar \
		TestUploadWithoutRelayHooks TestZooKeeperMode TestStartupFailureIncludesLog)

# The GCS backend against an independent server.
step-gcs: gcs-server
	$(call go-step,./backends/gcs,TestConformanceOverJSON)

# The Go unit tests, with their simulations at full size.
step-go-simulations:
	$(call command-step,tools/gotest -count=1 -timeout $(STEP_TIMEOUT) -skip '^TestScale$$' ./...)

# The Java unit tests, with their simulations at full size.
step-java-simulations: install-kafka
	$(call command-step,tools/mvn -ntp -Pintegration verify)

# The relay's cost and latency in simulated clusters.
step-scale:
	$(call go-step,./report/plan/relaycost,TestScale)

# 100,000 inputs for each parser.
step-fuzz:
	$(call command-step,tools/fuzz 100000x)

# Simulated clusters, one step for each Kafka version: seeds 101 to 150 on the oldest, 151 to 200 on the next, and so on.
step-simulate-%:
	$(call command-step,tools/simulate $* $(call seeds-of,$*))

# Simulated clusters with the synchronous backup, on the newest and on the oldest Kafka.
step-sync-simulations:
	$(call command-step,tools/simulate $(lastword $(KAFKAS)) --check-replay sync-1-100 && \
		tools/simulate $(firstword $(KAFKAS)) sync-scenarios sync-101-120)

# The report on stock brokers against the packet counters, before and after its client.rack action.
# The report with agents on shared UUIDs, a wrong rack, a reassignment and a replay.
step-estimate: need-root brokers install-librdkafka
	$(call go-step,./integration/relay,TestEstimateWithoutAgent)

# Prometheus scrapes the exporters of two clusters under a constant load, and through a rolling restart and client churn.
step-exporter: ci-deps brokers
	$(call go-step,./integration/daemon,TestExporter)

# Daemon and bucket faults, SASL_SSL, ACLs and share groups on the newest Kafka.
step-relay-hardened: need-root ci-deps brokers install-librdkafka
	$(call go-step,./integration/relay,TestHardenedCluster)

# Reassignments, a power loss, log directory moves, tiered storage, transactions, large batches, 5,000 partitions.
step-relay-operations: need-root brokers
	$(call go-step,./integration/relay,TestOperations)

# A topic with both the relay and the backup, a third-party storage manager, and GCS Rapid.
step-relay-storage: brokers
	$(call go-step,./integration/relay,TestRelayWithBackup TestThirdPartyRelay TestRelayOnRapid)

# Produce pipelining on every Kafka version.
step-relay-pipelining: need-root brokers
	$(call go-step,./integration/relay,TestProducePipelining)

# Random pairs of faults, which include every fault.
step-relay-chaos: ROUNDS = 3
step-relay-chaos: need-root ci-deps brokers install-librdkafka
	$(call go-step,./integration/relay,TestChaos)

# A starved daemon, a follower's backlog, 100,000 client IDs, and traffic near the break-even rate.
step-relay-overload: need-root brokers
	$(call go-step,./integration/relay,TestSlowDaemon TestLayoutAndBacklog TestAccountingIsBounded TestBreakEven)

# The producer guide, Connect and Streams.
step-relay-clients: need-root ci-deps brokers install-librdkafka install-frameworks
	$(call go-step,./integration/relay,TestProducers TestFrameworks)

# Client libraries during a stalled follower, a reassignment, a restart, a crash and disabling the selector, with their
# control on stock Kafka; and the replay of a compacted topic.
step-selector-clients: need-root ci-deps brokers install-librdkafka install-consumers install-oldjava
	$(call go-step,./integration/relay,TestSelectorClients TestRackStallsOnStockKafka TestPlatformaticParseErrorsOnStockKafka TestCompactedReplay)

# A rolling Kafka upgrade, and a rolling installation and removal of the agent.
step-relay-upgrade: need-root brokers
	$(call go-step,./integration/relay,TestKafkaUpgrade TestRollingInstall)

# franz-go's group and transaction tests on relayed topics.
step-upstream-franz-go: need-root brokers
	$(call go-step,./integration/relay,TestUpstreamSuites/franz-go)

# Kafka's own tests of replication and configuration, with the agent.
step-upstream-replication: need-root brokers install-upstream
	$(call go-step,./integration/relay,TestUpstreamSuites/kafka-replication)

# Kafka's own tests of fetches, quotas and the socket server, with the agent.
step-upstream-requests: need-root brokers install-upstream
	$(call go-step,./integration/relay,TestUpstreamSuites/kafka-requests)

# Every supported Kafka version, JDK 21 and 25, and other Java agents.
step-kafka-versions: brokers install-javaagents
	$(call go-step,./integration/compat,TestKafkaVersions)

# Kafka's configuration tools and MirrorMaker 2.
step-config-tools: brokers install-upstream install-frameworks
	$(call go-step,./integration/compat,TestConfigToolsAndMirrorMaker)

# The backup with a failing daemon, its switches, leaks, and a third-party storage manager.
step-upload-faults: brokers
	$(call go-step,./integration/upload,TestNoHarm TestThirdPartyStorageManager)

# The backup equals the log on the oldest Kafka.
step-upload-oldest-kafka: KAFKA = $(firstword $(KAFKAS))
step-upload-oldest-kafka: brokers
	$(call go-step,./integration/upload,TestUploadEvents)

# GC bounds the size of the buckets, and keeps RF=1 data.
step-retention: brokers
	$(call go-step,./integration/upload,TestRetention)

# Restore from the buckets and the archive, with the synchronous and the asynchronous backup.
step-restore: brokers
	$(call go-step,./integration/recovery,TestRestore TestRestoreAfterAsyncBackup)

# `make demo` with each store.
step-demo: need-root brokers install-versitygw
	$(call go-step,./integration/packaging,TestDemo TestDemoStores)

# The commands that `make playground` prints, as an unprivileged user.
step-playground: brokers tools kafka-tools
	$(call go-step,./integration/packaging,TestPlayground)

# The release files are reproducible, and the packaged daemon passes its suite.
step-packages: ci-deps brokers package-tools
	$(call go-step,./integration/packaging,TestReproducibleRelease TestPackagedDaemon)

# The Terraform modules, with mocked clouds.
step-terraform: build
	$(call go-step,./integration/packaging,TestTerraform)

# The deb and the documented commands under systemd.
step-systemd: need-root ci-deps debian-mmdebstrap agent package-tools
	$(call go-step,./integration/packaging,TestSystemd)

# The steps of the Kubernetes guide and their undo, on three nodes and JDK 21. It needs 10 GB of memory and cgroup v1.
step-kubernetes: need-root ci-deps debian-mmdebstrap agent package-tools install-kafka install-upstream
	$(call go-step,./integration/packaging,TestKubernetesSteps)

# The names of long steps begin with nightly-. `make test-release` omits them unless NIGHTLY=1.
step-nightly-%: STEP_TIMEOUT = 210m

# About an hour of random pairs of faults.
step-nightly-relay-chaos: ROUNDS = 26
step-nightly-relay-chaos: need-root ci-deps brokers install-librdkafka
	$(call go-step,./integration/relay,TestChaos)

# Twelve real brokers against the scale simulation.
step-nightly-twelve-brokers: need-root brokers bin/walbridge-x40
	$(call go-step,./integration/relay,TestTwelveBrokers)

# The steps of the release tier, in the order in which they run: short ones first, and those that need a special host last.
#
# The target step-NAME defines a step. Its prerequisites install and build what the step needs, and its recipe is one of:
#
#   $(call go-step,PACKAGES,TESTS)   runs the Go tests; TEST/NAME runs one subtest
#   $(call command-step,COMMAND)     runs any other command
#   $(call rounds-step,COMMAND)      runs a command that uses $(ROUNDS)
#
# steps_test.go checks that a step runs each test that is tagged `release`, and that the nightly workflow runs each step.

# Attacks on the daemon's socket.
RELEASE_STEPS += hostile-clients
step-hostile-clients: build
	$(call go-step,./integration/daemon,TestHostileClients)

# Hostile names in the HTML report.
RELEASE_STEPS += report-in-browser
step-report-in-browser: build debian-chromium
	$(call go-step,./integration/daemon,TestReportInBrowser)

# The daemon as a child process of the broker, as on Strimzi.
RELEASE_STEPS += supervision
step-supervision: brokers
	$(call go-step,./integration/daemon,TestAgentSupervisesDaemon)

# The GCS backend against an independent server.
RELEASE_STEPS += gcs
step-gcs: gcs-server
	$(call go-step,./backends/gcs,TestConformanceOverJSON)

# Two clients of a file bucket on Linux's NFS server, which runs in User-mode Linux.
RELEASE_STEPS += nfs
step-nfs:
	$(call go-step,./backends/file,TestNFS)

# The S3 backend and its diagnosis against MinIO and SeaweedFS.
RELEASE_STEPS += s3-servers
step-s3-servers: need-micromamba
	$(call go-step,./backends/s3,TestConformanceMinIO TestConformanceSeaweedFS TestDiagnoseMinIO TestDiagnoseOldMinIO)

# The agent disables itself on a Kafka that it does not support.
RELEASE_STEPS += unsupported-kafka
step-unsupported-kafka: brokers
	$(call go-step,./integration/compat,TestUntestedKafka TestUnsupportedCoordinator TestBrokenAgentJar TestZooKeeperMode)

# Every supported Kafka version, JDK 17 and 21, and other Java agents. On each version, the simulator also runs the scenarios
# of the synchronous backup, and of the retries after a restart. With RUN, only the Go tests run.
RELEASE_STEPS += kafka-versions
step-kafka-versions: brokers simulator install-javaagents
	$(call go-step,./integration/compat,TestKafkaVersions)
	$(if $(WALBRIDGE_RUN),,printf '%s all-replicas-crash,sync-scenarios\n' $(or $(filter $(KAFKA),$(KAFKAS)),$(KAFKAS)) | xargs -L 1 -P 2 tools/simulate)

# Kafka's configuration tools and MirrorMaker 2, and hostile dynamic values on the oldest Kafka.
RELEASE_STEPS += config-tools
step-config-tools: brokers install-upstream install-frameworks
	$(call go-step,./integration/compat,TestConfigTools TestConfigToolsAndMirrorMaker TestDynamicConfigOnOldestKafka)

# The report on stock brokers against the packet counters, before and after its client.rack action.
# The report with agents on shared UUIDs, a wrong rack, a reassignment and a replay.
RELEASE_STEPS += estimate
step-estimate: need-root brokers install-librdkafka
	$(call go-step,./integration/relay,TestEstimateWithoutAgent)

# The report with agents, its actions, the selector and status, each against the packet counters.
RELEASE_STEPS += whole-bill
step-whole-bill: need-root brokers install-librdkafka install-upstream
	$(call go-step,./integration/relay,TestWholeBill)

# Prometheus scrapes the exporters of two clusters under a constant load, and through a rolling restart and client churn;
# and an exporter's certificate is renewed.
RELEASE_STEPS += exporter
step-exporter: ci-deps brokers
	$(call go-step,./integration/daemon,TestExporter)

# Client libraries whose applications block; and during a stalled follower, a reassignment, a restart, a crash and disabling the selector;
# and the replay of a compacted topic.
RELEASE_STEPS += selector-clients
step-selector-clients: need-root ci-deps brokers install-librdkafka install-consumers install-oldjava
	$(call go-step,./integration/relay,TestSelectorClients TestCompactedReplay)

# Reassignments, tiered storage, large batches and 5,000 partitions; and share groups, which CI's older brokers lack.
RELEASE_STEPS += relay-operations
step-relay-operations: need-root ci-deps brokers install-librdkafka
	$(call go-step,./integration/relay,TestOperations TestHardenedCluster/pointers_never_reach_clients)

# A topic with both the relay and the backup, a third-party storage manager, and GCS Rapid.
RELEASE_STEPS += relay-storage
step-relay-storage: brokers
	$(call go-step,./integration/relay,TestRelayWithBackup TestThirdPartyRelay TestRelayOnRapid)

# A starved daemon, a follower's backlog, 100,000 client IDs, and traffic near the break-even rate.
RELEASE_STEPS += relay-overload
step-relay-overload: need-root brokers
	$(call go-step,./integration/relay,TestSlowDaemon TestLayoutAndBacklog TestAccountingIsBounded TestBreakEven)

# The advice for producers, Connect and Streams, and brokers that use mTLS.
RELEASE_STEPS += relay-clients
step-relay-clients: need-root ci-deps brokers install-librdkafka install-frameworks install-consumers install-upstream
	$(call go-step,./integration/relay,TestProducers TestFrameworks TestMutualTLS)

# Elections and a rolling restart, while Java, librdkafka and franz-go have a backlog for synchronous and relayed topics.
RELEASE_STEPS += backlog
step-backlog: brokers install-librdkafka
	$(call go-step,./integration/relay,TestElectionsUnderBacklog)

# A rolling Kafka upgrade, and a rolling installation and removal of the agent.
RELEASE_STEPS += relay-upgrade
step-relay-upgrade: need-root brokers
	$(call go-step,./integration/relay,TestKafkaUpgrade TestRollingInstall)

# The backup with a failing daemon, its switches, leaks, and a third-party storage manager.
RELEASE_STEPS += upload-faults
step-upload-faults: brokers
	$(call go-step,./integration/upload,TestNoHarm TestThirdPartyStorageManager)

# A preferred election after ten minutes of imbalance, in the simulator.
RELEASE_STEPS += late-election
step-late-election: simulator
	tools/simulate $(NEWEST) late-election

# A steady load returns to normal after a disturbance: the backup on a real broker, and the relay and the selector in the simulator.
# With RUN, only the Go test runs.
RELEASE_STEPS += catch-up
step-catch-up: brokers simulator
	$(call go-step,./integration/recovery,TestBackupCatchesUp)
	$(if $(WALBRIDGE_RUN),,tools/simulate $(NEWEST) trigger-recovery)

# Restore from the buckets and the archive, with the synchronous and the asynchronous backup; and the erasure of one topic.
RELEASE_STEPS += restore
step-restore: brokers
	$(call go-step,./integration/recovery,TestRestore TestRestoreAfterAsyncBackup TestRestoreOfAllBrokers TestMergedBackup TestEraseOneTopic)

# The backup loses objects and closes the gaps, under Prometheus; and it skips the batches that it cannot store.
RELEASE_STEPS += gaps
step-gaps: ci-deps brokers
	$(call go-step,./integration/daemon ./integration/recovery,TestBackupHeals TestUnsupportedBatch)

# One command brings back a lost cluster, also with a separate controller and for a second time; and the groups' offsets are read on
# every supported Kafka version.
RELEASE_STEPS += replay
step-replay: brokers install-librdkafka install-upstream
	$(call go-step,./integration/recovery,TestLostClusterComesBack TestGroupsAreRead TestNoGroupSkipsARecord TestShardedReplay TestReplayWithSeparateController TestSecondDisaster TestTopicOfASilentBroker)

# The coordinator moves, has 40 MB of metadata strings, and fails to load a partition.
RELEASE_STEPS += coordinator
step-coordinator: brokers
	$(call go-step,./integration/recovery,TestCoordinatorAccidents)

# Clones and a rebuilt cluster are refused, and one history is accepted through restarts, a replaced host and an upgrade. Most tests run
# with a separate controller and with three combined nodes.
RELEASE_STEPS += forks
step-forks: brokers install-released
	$(call go-step,./integration/recovery,TestForksAreRefused TestRebuiltCluster TestOneHistoryIsAccepted TestReplacementWithTrimmedMarks TestUpgradeToMarks)

# Ten random histories, two of them on the oldest Kafka, whose recoveries are judged by what the applications get back.
RELEASE_STEPS += drill
step-drill: brokers install-upstream
	$(call go-step,./integration/drill,TestDrill)

# Three more histories, one of them on the oldest Kafka, which begin with the daemon and the agent of storage format 1.
RELEASE_STEPS += drill-upgrade
step-drill-upgrade: export WALBRIDGE_SEEDS := 13,19,25
step-drill-upgrade: brokers install-upstream install-released
	$(call go-step,./integration/drill,TestDrill)

# Compacted topics: a Streams application through a rolling restart and a lost cluster, a restore, accidents, an upgrade, and the simulator
# on the oldest and the newest Kafka. With RUN, only the Go tests run.
RELEASE_STEPS += compacted
step-compacted: brokers simulator install-frameworks install-released
	$(call go-step,./integration/recovery,TestCompactedTopicComesBack TestRestoreOfACompactedTopic TestTablesThroughAccidents TestTablesOfTheReleasedAgent)
	$(if $(WALBRIDGE_RUN),,printf '%s\n' '$(firstword $(KAFKAS)) table-1-10' '$(NEWEST) table-11-30' | xargs -L 1 -P 2 tools/simulate)

# Buckets that seal: the restore of a frozen broker on the fake of GCS Rapid, and the simulator. With RUN, only the Go test runs.
RELEASE_STEPS += sealing
step-sealing: brokers
	$(call go-step,./integration/recovery,TestSealedRestore)
	$(if $(WALBRIDGE_RUN),,tools/simulate $(NEWEST) sealed-sync-scenarios sealed-sync-1-40)

# `make test-bucket` on MinIO, and on the fakes of S3 Express and GCS Rapid.
RELEASE_STEPS += own-buckets
step-own-buckets: need-micromamba brokers
	$(call go-step,./integration/ownbuckets,TestOwnBuckets)

# `make demo` with each store.
RELEASE_STEPS += demo
step-demo: need-root brokers install-versitygw
	$(call go-step,./integration/packaging,TestDemo TestDemoStores)

# The commands that `make playground` prints, as an unprivileged user.
RELEASE_STEPS += playground
step-playground: brokers tools kafka-tools
	$(call go-step,./integration/packaging,TestPlayground)

# The release files are reproducible, and the packaged daemon passes its suite.
RELEASE_STEPS += packages
step-packages: ci-deps brokers package-tools
	$(call go-step,./integration/packaging,TestReproducibleRelease TestPackagedDaemon)

# The Terraform modules, with mocked clouds.
RELEASE_STEPS += terraform
step-terraform: build
	$(call go-step,./integration/packaging,TestTerraform)

# The deb and the documented commands under systemd.
RELEASE_STEPS += systemd
step-systemd: need-root ci-deps debian-mmdebstrap agent package-tools
	$(call go-step,./integration/packaging,TestSystemd)

# The steps of the Kubernetes guide and their undo, the Jobs of a replay, and the loss of a volume, on three nodes and JDK 21.
# It needs 10 GB of memory and cgroup v1.
RELEASE_STEPS += kubernetes
step-kubernetes: need-root ci-deps debian-mmdebstrap agent package-tools install-kafka install-upstream
	$(call go-step,./integration/packaging,TestKubernetesSteps TestKubernetesRecovery)

# The nightly steps are soak tests, or they take another Kafka version each day. RELEASING.md names those that gate a release.
KAFKA_OF_THE_DAY = $(word $(shell echo $$(($$(date +%-j) % $(words $(KAFKAS)) + 1))),$(KAFKAS))

# The tests of CI that depend most on Kafka's version.
NIGHTLY_STEPS += kafka-rotation
step-kafka-rotation: KAFKA = $(KAFKA_OF_THE_DAY)
step-kafka-rotation: need-root ci-deps brokers install-librdkafka
	$(call go-step,./integration/relay ./integration/upload,TestHardenedCluster TestProducePipelining TestUploadEvents)

# Raw requests to stock brokers and to brokers with the agent, with a new seed, on every Kafka version.
NIGHTLY_STEPS += same-as-stock
step-same-as-stock: brokers
	$(call go-step,./integration/compat,TestSameAsStock)

# Simulated clusters, with more seeds than in CI.
NIGHTLY_STEPS += cluster-simulations
step-cluster-simulations: install-kafka simulator
	$(call command-step,printf '%s\n' '101-200 sync-scenarios' 'sync-1-100 table-1-100' | xargs -L 1 -P 2 tools/simulate $(KAFKA_OF_THE_DAY))

# The unit tests, with their simulations at full size.
NIGHTLY_STEPS += unit-simulations
step-unit-simulations: install-kafka
	$(call command-step,tools/gotest -count=1 -timeout $(STEP_TIMEOUT) ./... && tools/mvn -ntp -Pfull verify)

# The Go unit tests of `make test`, 20 times, in random order, with more threads than cores, and beside a busy core.
NIGHTLY_STEPS += unit-repeats
step-unit-repeats: ROUNDS = 20
step-unit-repeats: build
	$(call rounds-step,tools/repeat go $(ROUNDS) '$(shell FULL=$(FULL) tools/suites omitted-tests)')

# The Java unit tests of `make test`, 30 times, in random order, and beside a busy core.
NIGHTLY_STEPS += java-repeats
step-java-repeats: ROUNDS = 30
step-java-repeats: install-kafka
	$(call rounds-step,tools/repeat java $(ROUNDS))

# 100,000 inputs for each parser.
NIGHTLY_STEPS += fuzz
step-fuzz:
	$(call command-step,tools/fuzz 100000x)

# About an hour of random pairs of faults.
NIGHTLY_STEPS += chaos
step-chaos: ROUNDS = 26
step-chaos: need-root ci-deps brokers install-librdkafka
	$(call go-step,./integration/relay,TestChaos)

# The test suites of franz-go and librdkafka with every feature, and that of Kafka itself with the agent.
NIGHTLY_STEPS += upstream
step-upstream: need-root ci-deps debian-g++ brokers install-upstream install-librdkafka-tests
	$(call go-step,./integration/relay,TestUpstreamSuites)

# Each alert must fire for its faulty series and not for the healthy one.
rule_files: [walbridge.rules.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="walbridge", instance="a"}', values: '0x120'}
      - {series: 'up{job="walbridge", instance="b"}', values: '1x120'}
      - {series: 'walbridge_quorum_breaker_open{instance="a", zone="zone-a"}', values: '1x120'}
      - {series: 'walbridge_quorum_breaker_open{instance="a", zone="zone-b"}', values: '0x120'}
      - {series: 'walbridge_relay_record_bytes_total{instance="inline", path="store"}', values: '0+48000x120'}
      - {series: 'walbridge_relay_record_bytes_total{instance="inline", path="inline", reason="store_unavailable"}', values: '0+12000x120'}
      - {series: 'walbridge_relay_replicated_bytes_total{instance="a"}', values: '0+1000x120'}
      - {series: 'walbridge_relay_cross_az_bytes_total{instance="a"}', values: '0+10x80 1800+1000x39'}
      - {series: 'walbridge_relay_replicated_bytes_total{instance="b"}', values: '0+1000x120'}
      - {series: 'walbridge_relay_cross_az_bytes_total{instance="b"}', values: '0+1000x120'}
      - {series: 'walbridge_relay_replicated_bytes_total{instance="disabled"}', values: '0+1000x80 80000x39'}
      - {series: 'walbridge_relay_cross_az_bytes_total{instance="disabled"}', values: '0+10x80 800x39'}
      - {series: 'walbridge_relay_enabled{instance="disabled"}', values: '1x80 0x39'}
      - {series: 'walbridge_relay_enabled{instance="b"}', values: '0x120'}
      - {series: 'walbridge_agent_connected{instance="disabled"}', values: '1x120'}
      - {series: 'walbridge_relay_failing{instance="a"}', values: '1x120'}
      - {series: 'walbridge_relay_failing{instance="b"}', values: '0x120'}
      - {series: 'walbridge_agent_connected{instance="a"}', values: '0x120'}
      - {series: 'walbridge_agent_connected{instance="b"}', values: '1x120'}
      - {series: 'walbridge_relay_saved_dollars_per_hour{instance="a"}', values: '1x120'}
      - {series: 'walbridge_relay_saved_dollars_per_hour{instance="b"}', values: '-3x120'}
      - {series: 'walbridge_server_copies_failed_total{instance="a"}', values: '0+1x120'}
      - {series: 'walbridge_server_copies_failed_total{instance="b"}', values: '7x120'}
      - {series: 'walbridge_agent_sync_stalled{instance="stalled"}', values: '1x120'}
      - {series: 'walbridge_agent_sync_stalled{instance="b"}', values: '0x120'}
      - {series: 'walbridge_repair_bucket_incomplete{instance="a", zone="b"}', values: '1x120'}
      - {series: 'walbridge_agent_sync_unavailable{instance="a"}', values: '1x120'}
      - {series: 'walbridge_agent_sync_unavailable{instance="b"}', values: '0x120'}
      - {series: 'walbridge_agent_unrestorable_partitions{instance="a"}', values: '1x120'}
      - {series: 'walbridge_gc_halted{instance="a"}', values: '1x120'}
      - {series: 'walbridge_gc_halted{instance="b"}', values: '0x120'}
      - {series: 'walbridge_gc_failed_deletes_total{instance="deletes", zone="zone-a"}', values: '0+1x120'}
      - {series: 'walbridge_gc_failed_deletes_total{instance="b", zone="zone-b"}', values: '3x120'}
      - {series: 'walbridge_gc_backup_failing{instance="retention"}', values: '1x120'}
      - {series: 'walbridge_gc_backup_failing{instance="b"}', values: '0x120'}
      - {series: 'walbridge_gc_lag_seconds{instance="behind"}', values: '3601+60x120'}
      - {series: 'walbridge_gc_lag_seconds{instance="b"}', values: '600x120'}
      - {series: 'kafka_server_ReplicaFetcherManager_Value{instance="a", name="FailedPartitionsCount"}', values: '2x120'}
      - {series: 'kafka_server_ReplicaFetcherManager_Value{instance="a", name="MaxLag"}', values: '9x120'}
    alert_rule_test:
      - alertname: WalbridgeDown
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, job: walbridge, instance: a}
            exp_annotations: {summary: "The Walbridge daemon at a is unreachable"}
      - alertname: WalbridgeZoneDown
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, zone: zone-a}
            exp_annotations: {summary: "zone-a is unavailable for writes from a"}
      - alertname: WalbridgeRelayFailing
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "The relay at a is failing; run walbridge status there"}
          - exp_labels: {severity: warning, instance: inline}
            exp_annotations: {summary: "The relay at inline is failing; run walbridge status there"}
      - alertname: WalbridgeNoAgent
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: info, instance: a}
            exp_annotations: {summary: "The broker at a is stopped, or its agent is not connected"}
      - alertname: WalbridgeSavingLost
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "The broker at a has lost over half of its saving"}
          - exp_labels: {severity: warning, instance: disabled}
            exp_annotations: {summary: "The broker at disabled has lost over half of its saving"}
      - alertname: WalbridgeNegativeSavings
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: info}
            exp_annotations: {summary: "Object storage costs $2 per hour more than it saves"}
      - alertname: WalbridgeUploadFailures
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "a cannot write the backup"}
      - alertname: WalbridgeSyncBackupStalled
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, instance: stalled}
            exp_annotations: {summary: "Acks wait in vain for the synchronous backup at stalled; run walbridge status there"}
      - alertname: WalbridgeSyncBackupUnavailable
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "Synchronous acks time out, or do not wait for the backup; run walbridge status --cluster"}
      - alertname: WalbridgeBucketIncomplete
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, zone: b}
            exp_annotations: {summary: "The bucket of b has not been rebuilt"}
      - alertname: WalbridgeUnrestorablePartitions
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "a has logs that are not fully uploaded"}
      - alertname: WalbridgeGCStalled
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "a does not delete or archive old objects; run walbridge status there"}
          - exp_labels: {severity: warning, instance: deletes}
            exp_annotations: {summary: "deletes does not delete or archive old objects; run walbridge status there"}
          - exp_labels: {severity: warning, instance: retention}
            exp_annotations: {summary: "retention does not delete or archive old objects; run walbridge status there"}
          - exp_labels: {severity: warning, instance: behind}
            exp_annotations: {summary: "behind does not delete or archive old objects; run walbridge status there"}
      - alertname: KafkaFailedPartitions
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, name: FailedPartitionsCount}
            exp_annotations: {summary: "a has stopped replicating 2 partitions"}

  # No alerts for a short restart, or for inline records due to low traffic or catch-up.
  - interval: 1m
    input_series:
      - {series: 'up{job="walbridge", instance="a"}', values: '1 0 0 0 1x116'}
      - {series: 'walbridge_relay_failing{instance="b"}', values: '0 1 1 1 0x116'}
      - {series: 'walbridge_relay_record_bytes_total{instance="inline", path="store"}', values: '0+60000x120'}
      - {series: 'walbridge_relay_record_bytes_total{instance="inline", path="inline", reason="store_unavailable"}', values: '0+600x120'}
      - {series: 'walbridge_relay_record_bytes_total{instance="inline", path="inline", reason="below_min_size"}', values: '0+60000x120'}
      - {series: 'walbridge_relay_record_bytes_total{instance="inline", path="inline", reason="catch_up"}', values: '0+60000x120'}
    alert_rule_test:
      - {alertname: WalbridgeDown, eval_time: 10m, exp_alerts: []}
      - {alertname: WalbridgeRelayFailing, eval_time: 7m, exp_alerts: []}
      - {alertname: WalbridgeRelayFailing, eval_time: 2h, exp_alerts: []}

  # The backup of a falls behind for half an hour, and then catches up. That of b catches up after an outage of five minutes, and
  # c is in its initial upload.
  - interval: 1m
    input_series:
      - {series: 'walbridge_agent_lag_seconds{instance="a"}', values: '0+40x30 900 600 300 0x10'}
      - {series: 'walbridge_agent_lag_seconds{instance="b"}', values: '0+60x5 200 100 0x36'}
      - {series: 'walbridge_agent_lag_seconds{instance="c"}', values: '0.3x44'}
      - {series: 'walbridge_agent_lag_records{instance="c"}', values: '1000000000x44'}
    alert_rule_test:
      - {alertname: WalbridgeBackupBehind, eval_time: 15m, exp_alerts: []}
      - alertname: WalbridgeBackupBehind
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: "The backup at a lacks the records of the last 10m 40s"}
      - {alertname: WalbridgeBackupBehind, eval_time: 34m, exp_alerts: []}

  - interval: 1m
    input_series:
      - {series: 'walbridge_server_history_forked{instance="a"}', values: '0 1 1'}
      - {series: 'walbridge_server_history_forked{instance="b"}', values: '0 0 0'}
    alert_rule_test:
      - alertname: WalbridgeHistoryForked
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "a is of a cloned, restored or rebuilt cluster: nothing is backed up, and synchronous acks wait; set a new bucket prefix"

  # Only a NAT route that the operator has not allowed causes an alert.
  - interval: 1m
    input_series:
      - {series: 'walbridge_bucket_route{instance="a", state="nat"}', values: '1x20'}
      - {series: 'walbridge_bucket_route{instance="b", state="nat_allowed"}', values: '1x20'}
      - {series: 'walbridge_bucket_route{instance="c", state="unverified"}', values: '1x20'}
    alert_rule_test:
      - alertname: WalbridgeNATRoute
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, state: nat}
            exp_annotations: {summary: "a reaches its buckets through a NAT gateway; run walbridge status there"}

  # Each case is a cluster. TestAlertsFire has the cases that real daemons can show within seconds.
  - interval: 1m
    input_series:
      # One upload fails every four minutes.
      - {series: 'walbridge_server_copies_failed_total{kafka_cluster="rare"}', values: '0x3 1x3 2x3 3x3 4x3 5x3 6x3 7x3'}
      # A starting broker has an agent, but does not make up for a serving broker without one.
      - {series: 'walbridge_agent_feature_enabled{kafka_cluster="masked", instance="a", feature="backup"}', values: '1x30'}
      - {series: 'walbridge_agent_serving_brokers{kafka_cluster="masked", instance="a"}', values: '2x30'}
      - {series: 'walbridge_agent_serving_brokers{kafka_cluster="masked", instance="starting"}', values: '0x30'}
      # One bucket of two is emptied, and then the other.
      - {series: 'walbridge_agent_feature_enabled{kafka_cluster="emptied", instance="a", feature="sync_backup"}', values: '1x30'}
      - {series: 'walbridge_agent_serving_brokers{kafka_cluster="emptied", instance="a"}', values: '1x30'}
      - {series: 'walbridge_repair_bucket_incomplete{kafka_cluster="emptied", instance="a", zone="a"}', values: '1x30'}
      - {series: 'walbridge_repair_bucket_incomplete{kafka_cluster="emptied", instance="a", zone="b"}', values: '0x14 1x15'}
      # A rolling restart adds the list of synchronous topics, and a third broker has a misspelled dynamic property.
      - {series: 'walbridge_agent_feature_enabled{kafka_cluster="rollout", instance="a", feature="sync_backup"}', values: '1x30'}
      - {series: 'walbridge_agent_feature_enabled{kafka_cluster="rollout", instance="b", feature="sync_backup"}', values: '0x30'}
      - {series: 'walbridge_agent_serving_brokers{kafka_cluster="rollout", instance="a"}', values: '2x30'}
      - {series: 'walbridge_agent_serving_brokers{kafka_cluster="rollout", instance="b"}', values: '2x30'}
      - {series: 'walbridge_agent_ignored_properties{kafka_cluster="rollout", instance="c"}', values: '1x30'}
    alert_rule_test:
      - {alertname: WalbridgeUploadFailures, eval_time: 29m, exp_alerts: []}
      - {alertname: WalbridgeSyncBackupUnavailable, eval_time: 29m, exp_alerts: []}
      - alertname: WalbridgeBackupUnavailable
        eval_time: 14m
        exp_alerts:
          - &masked
            exp_labels: {severity: critical, kafka_cluster: masked, feature: backup}
            exp_annotations: {summary: "Selected records have no backup; run walbridge status --cluster"}
      - alertname: WalbridgeBackupUnavailable
        eval_time: 29m
        exp_alerts:
          - *masked
          - exp_labels: {severity: critical, kafka_cluster: emptied, instance: a}
            exp_annotations: {summary: "Selected records have no backup; run walbridge status --cluster"}
      - alertname: WalbridgeMisconfigured
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, kafka_cluster: rollout, instance: b, feature: sync_backup}
            exp_annotations: {summary: "The agent at b does not do what is configured; run walbridge status --cluster"}
          - exp_labels: {severity: warning, kafka_cluster: rollout, instance: c}
            exp_annotations: {summary: "The agent at c does not do what is configured; run walbridge status --cluster"}

  # All agents vanish, and their daemons remain. The operator empties the list of topics two days later.
  - interval: 5m
    input_series:
      - {series: 'walbridge_agent_connected{kafka_cluster="gone", instance="a"}', values: '1x2 0x573 1x10'}
      - {series: 'walbridge_agent_feature_enabled{kafka_cluster="gone", instance="a", feature="sync_backup"}', values: '1x2 stale _x573 0x10'}
      - {series: 'walbridge_agent_serving_brokers{kafka_cluster="gone", instance="a"}', values: '2x2 stale _x573 2x10'}
    alert_rule_test:
      - alertname: WalbridgeSyncBackupUnavailable
        eval_time: 47h
        exp_alerts:
          - exp_labels: {severity: critical, kafka_cluster: gone, feature: sync_backup}
            exp_annotations: {summary: "Synchronous acks time out, or do not wait for the backup; run walbridge status --cluster"}
      - {alertname: WalbridgeSyncBackupUnavailable, eval_time: 48h30m, exp_alerts: []}

  # A gap alerts until it is closed. One that cannot be closed alerts for a day, and again when it has grown.
  - interval: 5m
    input_series:
      - {series: 'walbridge_backup_missing_offsets{instance="a", state="reuploading"}', values: '0 300 0x900'}
      - {series: 'walbridge_backup_missing_offsets{instance="a", state="skipped"}', values: '200x600 201x300'}
      - {series: 'walbridge_backup_missing_offsets{instance="a", state="lost"}', values: '0x900'}
      - {series: 'walbridge_backup_check_failing{instance="a"}', values: '1x24 0x900'}
    alert_rule_test:
      - alertname: WalbridgeBackupGap
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, state: reuploading}
            exp_annotations: {summary: "The buckets have lost records of a, which uploads them again; run walbridge status there"}
      - {alertname: WalbridgeBackupGap, eval_time: 11m}
      - alertname: WalbridgeBackupLastingGap
        eval_time: 1h
        exp_alerts: &lasting-gap
          - exp_labels: {severity: warning, instance: a, state: skipped}
            exp_annotations: {summary: "No upload can close a gap in the backup of a; run walbridge status there"}
      - {alertname: WalbridgeBackupLastingGap, eval_time: 25h}
      - {alertname: WalbridgeBackupLastingGap, eval_time: 51h, exp_alerts: *lasting-gap}
      - {alertname: WalbridgeBackupUnchecked, eval_time: 1h}
      - alertname: WalbridgeBackupUnchecked
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: "a cannot check its backup; run walbridge status there"}

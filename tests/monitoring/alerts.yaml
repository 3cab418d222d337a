# Tests that each alert in deploy/monitoring/alerts.yaml fires for its fault: `promtool test rules tests/monitoring/alerts.yaml`.
# Each test injects one fault as a time series, and checks that no other alert fires.
rule_files: [../../deploy/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy network
    interval: 1m
    input_series:
      - { series: 'up{job="pervade", instance="a"}', values: '1x60' }
      - { series: 'up{job="pervade", instance="b"}', values: '1x60' }
      - { series: 'pervade_head_number{job="pervade", instance="a"}', values: '100+30x60' }
      - { series: 'pervade_head_number{job="pervade", instance="b"}', values: '98+30x60' }
      - { series: 'pervade_blocks_total{job="pervade", instance="a"}', values: '0+30x60' }
      - { series: 'pervade_peers{job="pervade", instance="a"}', values: '1x60' }
      - { series: 'pervade_uptime_seconds{job="pervade", instance="a"}', values: '0+60x60' }
      - { series: 'pervade_consensus_stalled_seconds{job="pervade", instance="a"}', values: '0x60' }
      # An occasional late proposal and one missing signature are normal, because three of four validators are a quorum.
      - { series: 'pervade_consensus_missed_proposals_total{job="pervade", instance="a"}', values: '1x30 2x30' }
      - { series: 'pervade_consensus_missing_signatures{job="pervade", instance="a"}', values: '1x60' }
      - { series: 'pervade_consensus_missed_blocks_total{job="pervade", instance="a"}', values: '0+3x60' }
      - { series: 'pervade_chain_time_ahead_seconds{job="pervade", instance="a"}', values: '1x60' }
      # A stale value from a proposer whose clock has since been corrected.
      - { series: 'pervade_clock_skew_seconds{job="pervade", instance="a"}', values: '-0.9x60' }
      - { series: 'pervade_storage_unwritten_blocks{job="pervade", instance="a"}', values: '2 16 3 16 1 0x55' }
      - { series: 'pervade_disk_free_bytes{job="pervade", instance="a"}', values: '50x60' }
      - { series: 'pervade_disk_size_bytes{job="pervade", instance="a"}', values: '100x60' }
      - { series: 'pervade_gateway_unfunded{job="pervade", instance="a"}', values: '0x60' }
      - { series: 'pervade_gateway_barred{job="pervade", instance="a"}', values: '0x60' }
      # A rotation replaces the key shortly before the node restarts.
      - { series: 'pervade_consensus_key_replaced{job="pervade", instance="a"}', values: '0x27 1x3 0x28' }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 30m, exp_samples: [{ labels: '{}', value: 0 }] }
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 59m, exp_samples: [{ labels: '{}', value: 0 }] }

  - name: two of four validators are offline
    interval: 1m
    input_series:
      - { series: 'pervade_consensus_stalled_seconds{job="pervade", instance="a"}', values: '0x5 10+60x15' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="PervadeConsensusStalled", job="pervade"}', value: 1 }] }

  - name: one of four validators is offline
    interval: 1m
    input_series:
      - { series: 'pervade_consensus_missed_proposals_total{job="pervade", instance="a"}', values: '0x5 0+1x15' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="PervadeValidatorMissing", job="pervade"}', value: 1 }] }

  - name: a key is used by two processes
    interval: 1m
    input_series:
      - { series: 'pervade_consensus_evidence_total{job="pervade", instance="a"}', values: '_x5 1x15' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{ labels: '{alertname="PervadeDoubleSigning", job="pervade"}', value: 1 }] }

  - name: a node is killed
    interval: 1m
    input_series:
      - { series: 'up{job="pervade", instance="a"}', values: '1x5 0x15' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="PervadeDown", job="pervade", instance="a"}', value: 1 }] }

  - name: a node keeps restarting
    interval: 1m
    input_series:
      - { series: 'pervade_uptime_seconds{job="pervade", instance="a"}', values: '60 120 5 65 5 65 5 65 125' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="PervadeRestarts", job="pervade", instance="a"}', value: 1 }] }

  - name: a node stays behind
    interval: 1m
    input_series:
      - { series: 'pervade_head_number{job="pervade", instance="a"}', values: '100+30x20' }
      - { series: 'pervade_head_number{job="pervade", instance="b"}', values: '100x20' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{ labels: '{alertname="PervadeBehind", job="pervade", instance="b"}', value: 1 }] }

  - name: a port is closed
    interval: 1m
    input_series:
      - { series: 'up{job="pervade", instance="a"}', values: '1x20' }
      - { series: 'up{job="pervade", instance="b"}', values: '1x20' }
      - { series: 'pervade_peers{job="pervade", instance="a"}', values: '3x5 0x15' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeNoPeers", job="pervade", instance="a"}', value: 1 }] }

  - name: a validator does not sign
    interval: 1m
    input_series:
      - { series: 'pervade_blocks_total{job="pervade", instance="a"}', values: '0+30x20' }
      - { series: 'pervade_consensus_missed_blocks_total{job="pervade", instance="a"}', values: '0+30x20' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="PervadeNotSigning", job="pervade", instance="a"}', value: 1 }] }

  - name: a host without NTP
    interval: 1m
    input_series:
      - { series: 'pervade_clock_skew_seconds{job="pervade", instance="a"}', values: '0.7+0.001x20' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeClockSkew", job="pervade", instance="a"}', value: 1 }] }

  - name: all clocks were a day ahead and have been corrected
    interval: 1m
    input_series:
      - { series: 'pervade_chain_time_ahead_seconds{job="pervade", instance="a"}', values: '86400-60x20' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [{ labels: '{alertname="PervadeChainTimeAhead", job="pervade", instance="a"}', value: 1 }] }

  - name: a node misses an upgrade
    interval: 1m
    input_series:
      - { series: 'pervade_protocol_supported_version{job="pervade", instance="a"}', values: '1x9' }
      - { series: 'pervade_protocol_scheduled_version{job="pervade", instance="a"}', values: '0 0 2 2 2 0x4' }
      - { series: 'pervade_upgrade_required{job="pervade", instance="a"}', values: '0x4 1x4' }
      - { series: 'pervade_protocol_supported_version{job="pervade", instance="b"}', values: '2x9' }
      - { series: 'pervade_protocol_scheduled_version{job="pervade", instance="b"}', values: '0 0 2 2 2 0x4' }
      - { series: 'pervade_upgrade_required{job="pervade", instance="b"}', values: '0x9' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 1m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [{ labels: '{alertname="PervadeUpgradeScheduled", job="pervade", instance="a"}', value: 1 }] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{ labels: '{alertname="PervadeUpgradeRequired", job="pervade", instance="a"}', value: 1 }] }

  - name: a slow disk
    interval: 1m
    input_series:
      - { series: 'pervade_storage_unwritten_blocks{job="pervade", instance="a"}', values: '3x3 16x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeDiskSlow", job="pervade", instance="a"}', value: 1 }] }

  - name: a disk that fills up
    interval: 1m
    input_series:
      - { series: 'pervade_disk_free_bytes{job="pervade", instance="a"}', values: '50-5x9 5x11' }
      - { series: 'pervade_disk_size_bytes{job="pervade", instance="a"}', values: '100x20' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{ labels: '{alertname="PervadeDiskFull", job="pervade", instance="a"}', value: 1 }] }

  - name: a blocked journal
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_journal_blocked{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeGatewayJournalBlocked", job="pervade", instance="a"}', value: 1 }] }

  - name: a restored journal
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_journal_restored{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeGatewayJournalRestored", job="pervade", instance="a"}', value: 1 }] }

  - name: a filling journal
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_journal_usage_ratio{job="pervade", instance="a"}', values: '0.5x3 0.6x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeGatewayJournalFilling", job="pervade", instance="a"}', value: 1 }] }

  - name: an old backlog
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_journal_oldest_seconds{job="pervade", instance="a"}', values: '700+60x20' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeGatewayBacklogOld", job="pervade", instance="a"}', value: 1 }] }

  - name: a gateway that holds back messages
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_messages_held_back{job="pervade", instance="a", reason="price"}', values: '0x3 7x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeGatewayHeldBack", job="pervade", instance="a"}', value: 1 }] }

  - name: a gateway with new unconfirmed messages
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_messages_unconfirmed{job="pervade", instance="a"}', values: '0x3 7x37' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeGatewayUnconfirmed", job="pervade", instance="a"}', value: 1 }] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: [] }

  - name: a broker that loses messages twice
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_messages_total{job="pervade", instance="a", outcome="loss-warning"}', values: '_x3 1x30 2x10' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{ labels: '{alertname="PervadeMessagesLost", job="pervade", instance="a"}', value: 1 }] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 40m, exp_samples: [{ labels: '{alertname="PervadeMessagesLost", job="pervade", instance="a"}', value: 1 }] }

  - name: a store of dead letters that overflows twice
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_messages_total{job="pervade", instance="a", outcome="evicted"}', values: '_x3 1x30 2x10' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{ labels: '{alertname="PervadeDeadLettersEvicted", job="pervade", instance="a"}', value: 1 }] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 40m, exp_samples: [{ labels: '{alertname="PervadeDeadLettersEvicted", job="pervade", instance="a"}', value: 1 }] }

  - name: dead letters that fill their space
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_dead_letters_usage_ratio{job="pervade", instance="a"}', values: '0.25x3 0.3x7' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{ labels: '{alertname="PervadeDeadLettersFilling", job="pervade", instance="a"}', value: 1 }] }

  - name: an unfunded gateway
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_unfunded{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="PervadeGatewayUnfunded", job="pervade", instance="a"}', value: 1 }] }

  - name: a revoked gateway
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_barred{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeGatewayBarred", job="pervade", instance="a"}', value: 1 }] }

  - name: a replaced consensus key
    interval: 1m
    input_series:
      - { series: 'pervade_consensus_key_replaced{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeConsensusKeyReplaced", job="pervade", instance="a"}', value: 1 }] }

  - name: a sink that has stopped
    interval: 1m
    input_series:
      - { series: 'pervade_sink_lag_seconds{job="pervade", instance="a", sink="erp"}', values: '0+60x30' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 19m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 23m, exp_samples: [{ labels: '{alertname="PervadeSinkBehind", job="pervade", instance="a"}', value: 1 }] }

  - name: an archiver that has stopped
    interval: 1m
    input_series:
      - { series: 'pervade_sink_lag_seconds{job="pervade", instance="a", sink="archive"}', values: '0+60x200' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 184m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 188m, exp_samples: [{ labels: '{alertname="PervadeArchiveBehind", job="pervade", instance="a"}', value: 1 }] }

  - name: a missing private batch
    interval: 1m
    input_series:
      - { series: 'pervade_private_missing_seconds{job="pervade", instance="a"}', values: '0+60x30' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 18m, exp_samples: [{ labels: '{alertname="PervadePrivateBatchesMissing", job="pervade", instance="a"}', value: 1 }] }

  - name: a single checksum error
    interval: 1m
    input_series:
      - { series: 'pervade_corrupt_reads_total{job="pervade", instance="a", store="database"}', values: '_x3 1x60' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 60m, exp_samples: [{ labels: '{alertname="PervadeCorruptData", job="pervade", instance="a"}', value: 1 }] }

  - name: private batches without a second copy
    interval: 1m
    input_series:
      - { series: 'pervade_private_missing_replicas{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadePrivateReplicasMissing", job="pervade", instance="a"}', value: 1 }] }

  - name: a private fleet that is kept beyond its retention
    interval: 1m
    input_series:
      - { series: 'pervade_private_overdue_fleets{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadePrivateRetentionExceeded", job="pervade", instance="a"}', value: 1 }] }

  - name: a failing private store or agent
    interval: 1m
    input_series:
      - { series: 'pervade_private_failing{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadePrivateFailing", job="pervade", instance="a"}', value: 1 }] }

  - name: an agreement that waits for its arbiter
    interval: 1m
    input_series:
      - { series: 'pervade_agreements_at_risk{job="pervade", instance="a", reason="arbiter"}', values: '0x5 1x15' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeAgreementAtRisk", job="pervade", instance="a"}', value: 1 }] }

  - name: an agent without funds
    interval: 1m
    input_series:
      - { series: 'pervade_agreements_failing{job="pervade", instance="a"}', values: '0x5 1x15' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeAgentFailing", job="pervade", instance="a"}', value: 1 }] }

  - name: a failing source
    interval: 1m
    input_series:
      - { series: 'pervade_gateway_source_failing{job="pervade", instance="a", thing="0x1"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, thing) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, thing) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [{ labels: '{alertname="PervadeSourceFailing", thing="0x1"}', value: 1 }] }

  - name: a failing source of a gateway that has failed over
    interval: 1m
    input_series:
      - { series: 'pervade_linked_gateway_sources_failing{job="pervade", instance="a", gateway="0x1"}', values: '1x20' }
      - { series: 'pervade_linked_gateway_last_contact_seconds{job="pervade", instance="a", gateway="0x1"}', values: '0x20' }
      - { series: 'pervade_linked_gateway_sources_failing{job="pervade", instance="b", gateway="0x1"}', values: '0x3 1x17' }
      - { series: 'pervade_linked_gateway_last_contact_seconds{job="pervade", instance="b", gateway="0x1"}', values: '0+60x20' }
    promql_expr_test:
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [{ labels: '{alertname="PervadeRemoteSourceFailing", instance="b"}', value: 1 }] }

  - name: a silent gateway whose node has restarted
    interval: 1m
    input_series:
      - { series: 'pervade_linked_gateway_last_contact_seconds{job="pervade", instance="a", gateway="0x1"}', values: '0+60x3 stale' }
    promql_expr_test:
      - { expr: 'count by (alertname, gateway) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, gateway) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [{ labels: '{alertname="PervadeGatewaySilent", gateway="0x1"}', value: 1 }] }

  - name: a quarantined transaction
    interval: 1m
    input_series:
      - { series: 'pervade_txpool_quarantined{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeExecutionPanics"}', value: 1 }] }

  - name: a proposal that panics
    interval: 1m
    input_series:
      - { series: 'pervade_execution_panics_total{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeExecutionPanics"}', value: 1 }] }

  - name: a trigger whose action fails
    interval: 1m
    input_series:
      - { series: 'pervade_trigger_problems_total{job="pervade", instance="a", problem="failed"}', values: '0x4 1x20' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="PervadeTriggerFailed"}', value: 1 }] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [] }

  - name: triggers that stay stopped until they are funded
    interval: 1m
    input_series:
      - { series: 'pervade_triggers_stopped{job="pervade", instance="a"}', values: '0x3 2x20 0x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 22m, exp_samples: [{ labels: '{alertname="PervadeTriggerStopped"}', value: 1 }] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 27m, exp_samples: [] }

  - name: triggers that are low on funds
    interval: 1m
    input_series:
      - { series: 'pervade_triggers_low_on_funds{job="pervade", instance="a"}', values: '0x3 2x20 0x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 22m, exp_samples: [{ labels: '{alertname="PervadeTriggerFundsLow"}', value: 1 }] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 27m, exp_samples: [] }

  - name: silent devices
    interval: 1m
    input_series:
      - { series: 'pervade_silence_alarms{job="pervade", instance="a"}', values: '0x3 2x20 0x5' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 22m, exp_samples: [{ labels: '{alertname="PervadeDeviceSilent"}', value: 1 }] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 27m, exp_samples: [] }

  - name: a lagging index
    interval: 1m
    input_series:
      - { series: 'pervade_index_lag_seconds{job="pervade", instance="a"}', values: '10x3 11x17' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeIndexBehind"}', value: 1 }] }

  - name: a stopped index
    interval: 1m
    input_series:
      - { series: 'pervade_index_stopped{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeIndexBehind"}', value: 1 }] }

  - name: skipped events
    interval: 1m
    input_series:
      - { series: 'pervade_observations_over_budget_total{job="pervade", instance="a"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeEventsSkipped"}', value: 1 }] }

  - name: a failing sink
    interval: 1m
    input_series:
      - { series: 'pervade_sink_failing{job="pervade", instance="a", sink="erp"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{ labels: '{alertname="PervadeSinkFailing", job="pervade", instance="a"}', value: 1 }] }

  - name: a sink whose blocks were pruned
    interval: 1m
    input_series:
      - { series: 'pervade_sink_pruned{job="pervade", instance="a", sink="erp"}', values: '0x3 1x17' }
    promql_expr_test:
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [] }
      - { expr: 'count by (alertname, job, instance) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{ labels: '{alertname="PervadeSinkPruned", job="pervade", instance="a"}', value: 1 }] }

# Prometheus alert rules for conditions that need an operator. `runbook` links to the page that explains the fix.
# The rules expect the nodes under the job `pervade`, as in prometheus.yaml. All nodes of a job must belong to one network.
groups:
  - name: pervade-network
    rules:
      - alert: PervadeConsensusStalled
        expr: max by (job) (pervade_consensus_stalled_seconds) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Consensus is stalled"
          description: "More than two thirds of the voting power must be online. `pervade status` lists the missing validators and the next step."
          runbook: docs/operate/run-a-network.md#when-validators-fail
      - alert: PervadeValidatorMissing
        expr: max by (job) (increase(pervade_consensus_missed_proposals_total[10m])) > 2
        labels: { severity: warning }
        annotations:
          summary: "A validator is missing its proposer slots"
          description: "The network continues as long as more than two thirds of the voting power signs. `pervade status` lists the missing validators."
          runbook: docs/operate/run-a-network.md#when-validators-fail
      - alert: PervadeDoubleSigning
        expr: max by (job) (pervade_consensus_evidence_total) > 0
        labels: { severity: critical }
        annotations:
          summary: "A validator signed conflicting messages at the same height"
          description: "Its key is in use by two processes or is compromised. `pervade_getEvidence` returns the evidence, and the log shows the validator's address. If the key is stolen, vote to remove it."
          runbook: docs/operate/run-a-network.md#if-a-key-is-in-use-elsewhere

  - name: pervade-node
    rules:
      - alert: PervadeDown
        expr: up{job="pervade"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          description: "The node has exited or its host is unreachable. Check `journalctl -u pervade`. The exit code shows whether a restart can help."
          runbook: docs/operate/run-a-node.md#stop-a-node
      - alert: PervadeRestarts
        expr: resets(pervade_uptime_seconds[30m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times in 30 minutes"
          description: "The node keeps exiting, typically for lack of memory, file descriptors or disk space. Check its log."
          runbook: docs/operate/run-a-node.md#stop-a-node
      - alert: PervadeBehind
        expr: max by (job) (pervade_head_number) - on (job) group_right () pervade_head_number > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} blocks behind the others"
          description: "The node is syncing slowly or not at all. Possible causes are a slow CPU or disk, no peers, or a version that does not support a fork."
          runbook: docs/operate/troubleshoot.md#missed-blocks
      - alert: PervadeNoPeers
        expr: pervade_peers == 0 and on (job) count by (job) (up) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no peers"
          description: "Check that port 30303 is open for TCP and UDP and that the addresses in `trusted-peers` are correct. `pervade admin peers` lists the connected peers."
          runbook: docs/operate/run-a-network.md#on-real-hosts
      - alert: PervadeNotSigning
        expr: increase(pervade_consensus_missed_blocks_total[10m]) > 0.9 * increase(pervade_blocks_total[10m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The validator {{ $labels.instance }} is synced but is not signing"
          description: "Check its log. Another process may be using its key, its sign state may be missing, or its votes may arrive too late."
          runbook: docs/operate/troubleshoot.md#missed-blocks
      - alert: PervadeConsensusKeyReplaced
        expr: pervade_consensus_key_replaced == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not sign, because its validator has another consensus key"
          description: "The key of the node or of its remote signer is outdated, or a rotation is unfinished. `pervade status` names the remedy."
          runbook: docs/reference/agent.md#alerts
      - alert: PervadeClockSkew
        # The gauge keeps its last value, so the skew is only current if the value is changing.
        expr: abs(pervade_clock_skew_seconds) > 0.5 and changes(pervade_clock_skew_seconds[10m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clocks of {{ $labels.instance }} and of another validator differ by {{ $value | humanizeDuration }}"
          description: "Check that NTP is running on both hosts. If several nodes report skew, the faulty host is the validator named in their logs."
          runbook: docs/operate/troubleshoot.md#clock-skew
      - alert: PervadeChainTimeAhead
        expr: pervade_chain_time_ahead_seconds > 5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Chain time is {{ $value | humanizeDuration }} ahead of the clock of {{ $labels.instance }}"
          description: "If only this node reports it, its clock is behind. Otherwise block time stands still until the real time catches up: timers, deadlines and silence triggers are delayed, and readings are dated in the future."
          runbook: docs/operate/troubleshoot.md#chain-time-is-ahead
      - alert: PervadeUpgradeScheduled
        expr: pervade_protocol_scheduled_version > pervade_protocol_supported_version
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not support the scheduled protocol version {{ $value }}"
          description: "The node stops executing blocks when the version is activated. Install a newer release before then; `pervade status` shows the time."
          runbook: docs/operate/upgrade.md#if-a-node-is-left-behind
      - alert: PervadeUpgradeRequired
        expr: pervade_upgrade_required == 1
        labels: { severity: critical }
        annotations:
          summary: "Upgrade required: {{ $labels.instance }} has stopped executing blocks"
          description: "The chain has activated a protocol version that this node does not support. It serves only old data until a newer release is installed."
          runbook: docs/operate/upgrade.md#if-a-node-is-left-behind
      - alert: PervadeDiskSlow
        # Each block waits for a disk sync. State is written in batches of up to eight blocks, so a larger backlog is growing.
        expr: |
          rate(pervade_block_commit_seconds_sum[5m]) / rate(pervade_block_commit_seconds_count[5m]) > 0.2
          or min_over_time(pervade_storage_unwritten_blocks[5m]) >= 8
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is too slow"
          description: "Block commits are waiting for the disk, which slows the node down."
          runbook: docs/operate/troubleshoot.md#missed-blocks
      - alert: PervadeCorruptData
        expr: pervade_corrupt_reads_total > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has read corrupt data ({{ $labels.store }})"
          description: "Queries that need this data fail. Stop the node and run `pervade datadir check`."
          runbook: docs/operate/troubleshoot.md#corrupt-files
      - alert: PervadeExecutionPanics
        expr: pervade_txpool_quarantined > 0 or increase(pervade_execution_panics_total[30m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "A bug made block execution panic on {{ $labels.instance }}"
          description: "The node keeps running. Its log and the files in `txpool/quarantine` name the cause. Report them as a vulnerability."
          runbook: docs/operate/troubleshoot.md#execution-panics
      - alert: PervadeTriggerFailed
        expr: max by (job, problem) (increase(pervade_trigger_problems_total{problem!="suspended"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The chain has logged a trigger as {{ $labels.problem }}"
          description: "A contract's action has failed, or its trigger has skipped a message. The explorer's list of triggers shows which, and `pervade explain --trigger NUMBER` gives the remedy."
          runbook: docs/reference/triggers.md#failed-firings
      - alert: PervadeTriggerStopped
        expr: max by (job) (pervade_triggers_stopped) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} triggers do not call their contracts"
          description: "They lack funds or a grant, or wait behind a failed message. The explorer's list of triggers shows which, and `pervade explain --trigger NUMBER` gives the remedy."
          runbook: docs/reference/triggers.md#delivery
      - alert: PervadeTriggerFundsLow
        expr: max by (job) (pervade_triggers_low_on_funds) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The contracts of {{ $value }} triggers are running out of funds"
          description: "`pervade explain --trigger NUMBER` warns of each. Add funds with `pervade thing resume NUMBER --value AMOUNT`."
          runbook: docs/reference/triggers.md#empty-funds
      - alert: PervadeDeviceSilent
        expr: max by (job) (pervade_silence_alarms) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Silence triggers have {{ $value }} open alarms"
          description: "The explorer's list of alarms names the devices, and `pervade explain THING` shows where their messages stop."
          runbook: docs/connect/explain.md
      - alert: PervadeIndexBehind
        expr: pervade_index_lag_seconds > 10 or pervade_index_stopped == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The observation index of {{ $labels.instance }} lags or has stopped"
          description: "Queries for recent readings fail, and sinks wait. `/ready` and the log have the reason."
          runbook: docs/build/asset-history.md#for-operators
      - alert: PervadeEventsSkipped
        expr: max by (job) (increase(pervade_observations_over_budget_total[30m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The observation index skipped events of a contract"
          description: "Their mapping takes more work than the transaction's gas allows. The nodes' logs name the block and the mapping."
          runbook: docs/build/asset-history.md#limits
      - alert: PervadeDiskFull
        expr: pervade_disk_free_bytes / pervade_disk_size_bytes < 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left"
          description: "The node stops when the disk is full. Free up space or keep less history."
          runbook: docs/reference/data-directory.md
      - alert: PervadeGatewayJournalBlocked
        expr: max_over_time(pervade_gateway_journal_blocked[1m]) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The gateway of {{ $labels.instance }} is not acknowledging device messages"
          description: "Its journal is full or its disk fails, and brokers drop messages once their queues overflow. See `journal.problem` in the gateway's status."
          runbook: docs/reference/delivery.md
      - alert: PervadeGatewayJournalRestored
        expr: pervade_gateway_journal_restored == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The gateway of {{ $labels.instance }} has an older journal than the chain has seen"
          description: "It was restored, or another gateway has the same key. Messages may be lost or marked. A restart clears this alert."
          runbook: docs/reference/delivery.md
      - alert: PervadeGatewayJournalFilling
        expr: pervade_gateway_journal_usage_ratio > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A tenant of the gateway of {{ $labels.instance }} uses more than half of its share of the journal"
          description: "Device messages arrive faster than they reach the chain. The gateway's status shows what holds them back."
          runbook: docs/reference/delivery.md
      - alert: PervadeGatewayBacklogOld
        expr: pervade_gateway_journal_oldest_seconds > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The gateway of {{ $labels.instance }} holds a device message that is more than 15 minutes old"
          description: "The message is safe in the journal, but is not on chain. The gateway's status shows what holds it back."
          runbook: docs/reference/delivery.md
      - alert: PervadeGatewayHeldBack
        expr: pervade_gateway_messages_held_back > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The gateway of {{ $labels.instance }} is holding back device messages ({{ $labels.reason }})"
          description: "The messages are safe in the journal. See `problem` under `streams` in the gateway's status."
          runbook: docs/reference/delivery.md
      - alert: PervadeGatewayUnconfirmed
        expr: delta(pervade_gateway_messages_unconfirmed[15m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Too few gateways confirm the messages of the gateway of {{ $labels.instance }}"
          description: "The messages stay in the journal. Check that the other gateways are running and can reach the devices."
          runbook: docs/reference/delivery.md
      # The counter appears only with the first warning, which `increase` would miss.
      - alert: PervadeMessagesLost
        expr: >-
          increase(pervade_gateway_messages_total{outcome="loss-warning"}[15m]) > 0
          or (pervade_gateway_messages_total{outcome="loss-warning"} unless pervade_gateway_messages_total{outcome="loss-warning"} offset 15m)
        labels: { severity: warning }
        annotations:
          summary: "The gateway of {{ $labels.instance }} may have missed device messages"
          description: "For example, a broker has lost a session or filled its queue. See `rejections` in the gateway's status."
          runbook: docs/reference/delivery.md
      - alert: PervadeDeadLettersFilling
        expr: pervade_gateway_dead_letters_usage_ratio > 0.25
        labels: { severity: warning }
        annotations:
          summary: "Rejected device messages fill the gateway of {{ $labels.instance }}"
          description: "A device can lose messages once half of their space is used. `deadLetters` under `intake` in the gateway's status shows the things. Find the cause with `pervade explain`, and replay the letters."
          runbook: docs/reference/delivery.md#dead-letters
      - alert: PervadeDeadLettersEvicted
        expr: >-
          increase(pervade_gateway_messages_total{outcome="evicted"}[15m]) > 0
          or (pervade_gateway_messages_total{outcome="evicted"} unless pervade_gateway_messages_total{outcome="evicted"} offset 15m)
        labels: { severity: warning }
        annotations:
          summary: "The gateway of {{ $labels.instance }} has lost rejected device messages"
          description: "Its store of dead letters is full or fails. `evicted` under `intake` in the gateway's status shows the things. Find the cause with `pervade explain`, and replay the remaining letters."
          runbook: docs/reference/delivery.md#dead-letters
      - alert: PervadeSourceFailing
        expr: pervade_gateway_source_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The gateway of {{ $labels.instance }} cannot reach {{ $labels.affordance }} of {{ $labels.thing }}"
          description: "`pervade gateway list` shows the reason."
          runbook: docs/connect/remote-site.md
      - alert: PervadeRemoteSourceFailing
        expr: pervade_linked_gateway_sources_failing > 0 and time() - pervade_linked_gateway_last_contact_seconds < 120
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The gateway {{ $labels.gateway }} cannot reach {{ $value }} of its sources"
          description: "`pervade gateway list` on {{ $labels.instance }} shows the reasons."
          runbook: docs/connect/remote-site.md
      # The gateway may have failed over, and a node forgets it in a restart. A retired gateway alerts for a day.
      - alert: PervadeGatewaySilent
        expr: 300 < time() - max by (job, gateway) (max_over_time(pervade_linked_gateway_last_contact_seconds[1d])) < 86400
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "No node has had contact with the gateway {{ $labels.gateway }} for five minutes"
          description: "If it is running, it collects readings until its journal is full. Commands do not reach it."
          runbook: docs/connect/remote-site.md
      - alert: PervadeGatewayUnfunded
        expr: pervade_gateway_unfunded == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The gateway of {{ $labels.instance }} cannot pay for its transactions"
          description: "Device messages are not reaching the chain. Send funds to the account that `pervade_gatewayStatus` reports."
          runbook: docs/reference/gateway.md
      - alert: PervadeGatewayBarred
        expr: pervade_gateway_barred == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The gateway of {{ $labels.instance }} may not send transactions"
          description: "Its key is revoked, or its member is expelled or lacks the permission. `pervade status` on its node names the remedy."
          runbook: docs/reference/delivery.md#replace-a-gateway-or-its-key
      - alert: PervadePrivateBatchesMissing
        expr: pervade_private_missing_seconds > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lacked a batch of a private stream for more than 10 minutes"
          description: "No peer delivers it, or the node is fetching older batches. `pervade_privateStatus` names the stream."
          runbook: docs/reference/private-streams.md
      - alert: PervadePrivateReplicasMissing
        expr: pervade_private_missing_replicas > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot copy new private batches to its member's other nodes"
          description: "Publishing continues, but losing this node would lose readings."
          runbook: docs/operate/second-node.md
      - alert: PervadePrivateRetentionExceeded
        expr: pervade_private_overdue_fleets > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps the readings of a whole private fleet beyond their retention period"
          description: "An agreement covers all of the fleet's devices. `pervade private status` names the fleet. End the agreement, or set a retention period that includes it."
          runbook: docs/reference/private-streams.md
      - alert: PervadePrivateFailing
        expr: pervade_private_failing == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot store private batches or send their transactions"
          description: "Statements, erasures and firings may be delayed. The node's log has the reason."
          runbook: docs/reference/private-streams.md
      - alert: PervadeAgreementAtRisk
        expr: pervade_agreements_at_risk > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An agreement of {{ $labels.instance }} is at risk: {{ $labels.reason }}"
          description: "The node's log names the agreement and the remedy."
          runbook: docs/reference/agent.md
      - alert: PervadeAgentFailing
        expr: pervade_agreements_failing == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot settle agreements"
          description: "Its agent cannot read an offer, send a transaction or rule. `pervade status` names the remedy."
          runbook: docs/reference/agent.md
      - alert: PervadeArchiveBehind
        expr: pervade_sink_lag_seconds{sink="archive"} > 3 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The archive of {{ $labels.instance }} is more than three hours behind"
          description: "The node cannot prune, so its disk fills up, and erasures do not reach the archive. Check pervade-archiver."
          runbook: docs/operate/archive.md
      - alert: PervadeSinkBehind
        expr: pervade_sink_lag_seconds{sink!="archive"} > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The sink {{ $labels.sink }} of {{ $labels.instance }} is more than 15 minutes behind"
          description: "It is slow or has stopped. If it was removed, run `pervade sink forget`."
          runbook: docs/reference/sinks.md
      - alert: PervadeSinkFailing
        expr: pervade_sink_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The sink {{ $labels.sink }} of {{ $labels.instance }} cannot deliver"
          description: "It keeps retrying, or a webhook has refused single events. `pervade status` names the problem, and the sink's log has the details."
          runbook: docs/reference/sinks.md
      - alert: PervadeSinkPruned
        expr: pervade_sink_pruned == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has pruned blocks that the sink {{ $labels.sink }} has not delivered"
          description: "Run the sink against a node that has these blocks, or skip them with --from-block."
          runbook: docs/reference/sinks.md

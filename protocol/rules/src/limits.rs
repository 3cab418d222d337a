//! The limits of a protocol version.

parameters! {
    /// The limits of the precompiles and of block execution.
    Limits {
        /// The maximum number of entries in a page that a precompile returns.
        page_entries_max: usize,
        /// The maximum size of a Thing Description in bytes. For comparison, node-wot serves 11 KB for a thing with two
        /// properties on a host with two addresses.
        description_bytes_max: usize,
        /// The maximum nesting depth of a Thing Description. It is twice the depth of the examples in the standard.
        description_depth_max: usize,
        /// The maximum size of a thing's ID in bytes.
        thing_id_bytes_max: usize,
        /// The maximum number of fleets that one account owns. Resolving an ID searches all of them.
        owner_fleets_max: usize,
        /// The maximum number of variables of a fleet.
        fleet_variables_max: usize,
        /// The maximum size of a fleet variable's value in bytes. A UUID takes 36.
        fleet_value_bytes_max: usize,
        /// The maximum number of instances in one `enroll` call. This many fit in a transaction's gas even with the
        /// longest values.
        enroll_instances_max: usize,
        /// The maximum size of a thing's public key in bytes, which is that of an uncompressed curve point (SEC 1).
        thing_key_bytes_max: usize,
        /// The maximum size of a device or gateway signature in bytes. It is large enough for a COSE_Sign1.
        signature_bytes_max: usize,
        /// The maximum size of a message's payload in bytes.
        payload_bytes_max: usize,
        /// The maximum number of messages in a batch.
        batch_messages_max: usize,
        /// The maximum size of an encoded batch for `ingest` in bytes. With a confirmation from each gateway, it fits
        /// in a transaction of 128 KiB.
        batch_bytes_max: usize,
        /// The maximum number of milliseconds by which an observation time may lie after the block time.
        observed_ahead_ms_max: u64,
        /// The maximum number of active and suspended triggers on one thing or fleet.
        thing_triggers_max: u64,
        /// The default capacity of a trigger's queue.
        pending_firings_default: u32,
        /// The maximum capacity of a trigger's queue.
        pending_firings_max: u32,
        /// The maximum `minReadings` of a `Sustained` trigger.
        sustained_readings_max: u32,
        /// The maximum number of vertices of a `Geofence` trigger's polygon.
        polygon_vertices_max: u64,
        /// The maximum radius and hysteresis of a `Colocated` or `Geofence` trigger in meters.
        radius_meters_max: u32,
        /// The meters by which the fixes of a parked tracker may differ. A stated accuracy up to this counts as exact.
        position_noise_meters: u32,
        /// The fewest seconds for which a `Geofence` waits for the fix after a parked tracker's jump.
        stray_wait_seconds_min: u64,
        /// The most seconds of that wait. A jump that would need a longer one fires at once.
        stray_wait_seconds_max: u64,
        /// The maximum gas limit of a callback or trigger action.
        callback_gas_max: u32,
        /// The maximum of a trigger's times and durations in seconds. It rejects a current time that is given in
        /// milliseconds.
        trigger_seconds_max: u64,
        /// The maximum size of a request's input in bytes.
        request_input_bytes_max: usize,
        /// The maximum size of a request's result in bytes.
        request_result_bytes_max: usize,
        /// The maximum size of a content request's result in bytes. It equals the maximum size of a Contract Database
        /// value.
        content_result_bytes_max: usize,
        /// The maximum total size in bytes of the blocks that prove content in one report. It allows a leaf of 256 KiB
        /// and three inner nodes, as Kubo makes them by default.
        content_proof_bytes_max: usize,
        /// The maximum size of an affordance name in bytes.
        affordance_bytes_max: usize,
        /// The maximum number of attempts for a request.
        request_attempts_max: u8,
        /// The maximum number of open requests to one thing.
        thing_requests_max: u64,
        /// The maximum number of open requests of one requester.
        requester_requests_max: u64,
        /// The maximum lifetime of a request in seconds (30 days).
        request_seconds_max: u64,
        /// The age in days at which a finished request, or the header of an expired private batch, leaves the state.
        finished_days: u32,
        /// The maximum number of requests that a block removes, and of batch headers that one `expire` removes.
        removals_max: u64,
        /// The maximum size of a mapping that is bound to an event or a call. The smallest transaction pays for it.
        bound_mapping_bytes_max: usize,
        /// The maximum number of gateways of a request. A report can contain a signature from each of them.
        request_gateways_max: usize,
        /// The maximum number of devices of a fleet command, and of updates in one call.
        command_devices_max: usize,
        /// The maximum size of a Contract Database value in bytes. It equals the maximum contract code size (EIP-170),
        /// because blobs and code are stored in the same table.
        database_value_bytes_max: usize,
        /// The maximum number of keys in one `getMany` call.
        database_keys_max: usize,
        /// The maximum number of rows in one `putMany` call, or entries in one `appendMany` call. A transaction's gas
        /// pays for this many new rows of 320 bytes.
        database_writes_max: usize,
        /// The maximum size of a table's column declaration in bytes.
        database_columns_bytes_max: usize,
        /// The maximum number of indexes of a table.
        database_indexes_max: usize,
        /// The maximum number of keys of a provider. Verifying a response costs up to one signature check for each key.
        database_provider_keys_max: usize,
        /// With `features.fresh_payloads`, the seconds for which a provider's payload is fresh unless it has an expiry.
        database_payload_seconds_max: u64,
        /// The maximum size in bytes of a chunk that cannot be split. It is large enough for the largest value.
        database_chunk_bytes_max: usize,
        /// The maximum block period, in milliseconds (one minute). Clients do not wait longer than this for a receipt.
        block_period_ms_max: u64,
        /// The maximum empty block period, in milliseconds (one day). It is bounded because deadlines use block time.
        empty_block_period_ms_max: u64,
        /// The minimum block gas limit. It fits the largest transaction together with the largest system gas share.
        gas_limit_min: u64,
        /// The maximum block gas limit.
        gas_limit_max: u64,
        /// The upper bound on a chain's transaction gas limit. With this much gas, a thousand nested calls can allocate
        /// 700 MB of memory.
        transaction_gas_limit_max: u64,
        /// The interval of open blocks, in which user transactions may use the whole gas limit and scheduled calls are
        /// deferred by one block. Open blocks only exist if the largest transaction does not fit next to the system gas
        /// share.
        open_block_interval: u64,
        /// The minimum system gas share, in percent. It is nonzero so that scheduled calls are never starved.
        system_gas_share_percent_min: u64,
        /// The maximum system gas share, in percent.
        system_gas_share_percent_max: u64,
        /// The bound on validator set changes: one block may change at most the total power divided by this number. A
        /// client that trusts more than two thirds of one set therefore still knows more than one third of the next.
        power_change_divisor: u64,
        /// The smallest validator set to which `power_change_divisor` applies. Smaller sets may change freely, because
        /// the bound would not allow changing even one validator.
        power_change_validators_min: usize,
        /// The maximum lifetime of a governance proposal, in seconds (30 days).
        proposal_seconds_max: u64,
        /// The maximum size of a proposal's arguments, in bytes. The largest action needs 736.
        proposal_arguments_bytes_max: usize,
        /// The maximum number of chain-wide gateways. All of them serve any thing that has no gateways of its own.
        gateways_max: usize,
        /// The maximum number of members, including expelled ones.
        members_max: usize,
        /// The maximum number of accounts of a member, including its admin. Revoked accounts and created contracts do
        /// not count.
        member_accounts_max: usize,
        /// The maximum number of nodes of a member.
        member_nodes_max: usize,
        /// The minimum notice for scheduling a fork or an upgrade, in seconds. It gives operators time to upgrade.
        fork_notice_seconds_min: u64,
        /// The maximum fetch fee, in wei (one ether). The fee is paid per request, regardless of the response.
        fetch_fee_max: u64,
        /// The default retention of a parked request's result, in seconds (7 days). Governance can change it.
        parked_seconds_default: u64,
        /// The minimum retention of a parked request's result, in seconds (one hour).
        parked_seconds_min: u64,
        /// The maximum retention of a parked request's result, in seconds (30 days).
        parked_seconds_max: u64,
        /// The default gas quota per payer and period for callbacks and actions on a network without fees. It covers
        /// 500 callbacks of the maximum size. Governance can change it.
        quota_gas_default: u64,
        /// The minimum gas quota. The largest callback must fit, or it would never run.
        quota_gas_min: u64,
        /// The maximum gas quota, which equals ten blocks of the maximum size per second for a whole period.
        quota_gas_max: u64,
        /// The quota period, in seconds (one hour).
        quota_period_seconds: u64,
        /// The maximum gas for the bookkeeping around a callback or action. It covers logs and the storage slots of the
        /// request, queue, balance and result.
        callback_overhead_gas: u64,
        /// The minimum gas available to system transactions while calls are scheduled, regardless of the configured
        /// share. The largest callback must fit, or it would block the queue forever. This is also the gas limit of the
        /// transaction that enacts a delayed proposal.
        system_gas_min: u64,
        /// The maximum gas for evaluating the triggers on the messages of one call. Only the triggers' owners pay for
        /// it.
        evaluation_gas_max: u64,
        /// The gas of evaluation that each unit of a call's gas limit allows, if the call has several watched messages.
        evaluation_gas_factor: u64,
        /// The gas that the balance of a trigger's owner must cover before a message or reading is evaluated.
        evaluation_balance_gas: u64,
        /// The seconds after a contract's first unpaid bill for which its triggers are still evaluated.
        credit_seconds: u64,
        /// The gas that one call may use to evaluate triggers on credit, whatever its messages have cost.
        credit_gas_base: u64,
        /// The further gas that one call may use on credit, for each unit of gas that its sender pays for.
        credit_gas_factor: u64,
        /// The maximum size of a page of a contract's mailbox in bytes.
        mailbox_page_bytes_max: usize,
        /// The maximum stored size of a whole message in bytes. One with 256 numbers takes about half of that.
        whole_message_bytes_max: usize,
        /// The number of a device's waiting messages that return to the mailbox with each one that is delivered.
        reposted_messages_max: u64,
        /// The maximum number of triggers' timers that a block checks. Ending a trigger of a retired fleet counts as
        /// one check.
        timer_checks_max: usize,
        /// The maximum number of promotions per block. A promotion moves all of one payer's calls that are due in a
        /// given second into the queue.
        promotions_max: usize,
        /// The maximum number of system transactions per block. In addition to gas, it bounds how much of the queue is
        /// read.
        system_transactions_max: usize,
        /// The maximum number of scheduled calls that a block skips because the gas price exceeds their limit.
        skipped_calls_max: usize,
        /// The delay, in seconds, before a scheduled call that cannot pay the base fee is considered again. It
        /// doubles each time.
        postponed_seconds: u64,
        /// The maximum number of stale items, such as deleted triggers, that a block removes from the queue. It spreads
        /// the cleanup after a bulk deletion over several blocks.
        stale_items_max: usize,
        /// The gas limit for enacting a deferred proposal, which is over ten times what the largest validator set
        /// needs. The overridden state of a simulation could otherwise consume any amount.
        proposal_gas_max: u64,
        /// The number of blocks after which any congestion has decayed, since (7/8)^128 is less than 2^-24.
        scheduled_price_blocks_max: u64,
        /// The maximum number of bytes of revert data in the log of a failed call. It is enough for a typical error
        /// message.
        reason_bytes_max: usize,
        /// An upper bound on the gas of one step, including the notices that a trigger queues before its first reading.
        trigger_step_gas_max: u64,
        /// An upper bound on the gas for loading a trigger, including all that is reserved for it and its owner.
        trigger_load_gas_max: u64,
        /// The most by which a private reading can be dated after its arrival, in milliseconds. It is the ten minutes
        /// that gateways allow a signed time, plus the largest tolerance of a mapping.
        private_lead_ms_max: u64,
        /// The maximum number of messages in a batch of a private stream.
        private_messages_max: u32,
        /// The maximum number of different gateways that ever commit a batch to one private stream.
        private_gateways_max: u64,
        /// The maximum number of readers of a private stream. Each pair of a member and a device counts once.
        private_readers_max: usize,
        /// The maximum number of open triggers on a private stream.
        private_triggers_max: usize,
        /// The maximum number of firings in one report.
        private_items_max: usize,
        /// The maximum number of open challenges of one member in a private stream.
        private_challenges_max: usize,
        /// The maximum number of pending erasures of a private stream.
        private_erasures_max: usize,
        /// The maximum number of pending erasures for all devices of a private fleet.
        private_fleet_erasures_max: usize,
        /// The response time of a challenge, in seconds.
        challenge_seconds: u32,
        /// The maximum number of accounts that one hold of an agreement lets read.
        hold_readers_max: usize,
        /// The maximum number of agreements' holds that an erasure or a challenge checks one by one. If more apply, the
        /// erasure stays pending, and any member may challenge.
        holds_checked_max: usize,
        /// The time after which the next block is due while a deadline is near, in seconds.
        heartbeat_seconds: u64,
        /// While the next deadline is far, a block is due after its remaining time divided by this number.
        heartbeat_divisor: u64,
        /// The delay of a block from which the chain counts as having halted, in seconds.
        halt_seconds_min: u64,
        /// The maximum time for which deadlines stay paused after a halt, in seconds.
        recovery_seconds_max: u64,
        /// The number of recoveries in one minute of uptime after which a halt must be twice as long to get one.
        recoveries_per_minute_max: u64,
    }
}

parameters! {
    /// The limits of a mapping. A stored mapping keeps those of the version that defined it.
    MappingLimits {
        /// The maximum size of a payload, in bytes. It fits a reasonably sized transaction and equals the maximum size
        /// of a content result.
        payload_bytes_max: usize,
        /// The maximum size of a mapping or model document, in bytes.
        program_bytes_max: usize,
        /// The maximum number of nested envelopes around a device's payload, such as those of a queue, a server and a
        /// gateway.
        content_depth_max: usize,
        /// The maximum number of steps per payload. Each field, expression node, condition, record and element is one
        /// step.
        steps_max: u64,
        /// The maximum work per payload. It also binds gateways, which pay no gas.
        work_max: u64,
        /// The work that any private payload may take.
        private_work_base: u64,
        /// The further work per byte of a private payload. Its readers allow an owner bytes, and get no gas.
        private_work_per_byte: u64,
        /// The maximum number of variables without a `with` entry in the rules and conditions of one document.
        variables_max: usize,
        /// The maximum number of rules in a mapping.
        rules_max: usize,
        /// The maximum number of observations per payload.
        observations_max: usize,
        /// The maximum length of a Sparkplug array that is expanded into records. A longer array remains a byte string,
        /// because expanding it would use up the message's steps.
        array_elements_max: usize,
    }
}

parameters! {
    /// The limits on attestation tokens, policies and content proofs.
    AttestationLimits {
        /// The maximum size of a COSE message, in bytes. It equals the maximum Contract Database value, so that a token
        /// can be stored.
        token_bytes_max: usize,
        /// The maximum size of an attestation policy, in bytes.
        policy_bytes_max: usize,
        /// The maximum number of issuers in a policy. Each one may cost a signature verification.
        policy_issuers_max: usize,
        /// The maximum number of measurement digests in a policy.
        policy_measurements_max: usize,
        /// The maximum size of a file block, in bytes.
        block_bytes_max: usize,
        /// The maximum number of blocks visited to read one range of a file.
        blocks_max: usize,
        /// The maximum depth of a file's tree. With the usual 174 links per node, four levels hold a terabyte.
        file_depth_max: usize,
    }
}

parameters! {
    /// The limits of one call of an agreement's terms. Nodes must share them to state equal bills.
    TermsLimits {
        /// The maximum number of sources.
        sources_max: usize,
        /// The maximum number of readings in all sources. One source can report every ten seconds for 37 days.
        readings_max: usize,
        /// The maximum number of a source's readings on each side of the billed time. A counter needs this many to pass
        /// over three outliers.
        neighbors_max: usize,
        /// The gas of a call without readings. Gas also bounds the call's memory.
        gas_base: u64,
        /// The additional gas for each reading.
        gas_per_reading: u64,
        /// The maximum size of the parameters, in bytes.
        parameters_bytes_max: usize,
        /// The maximum size of the carry, in bytes.
        carry_bytes_max: usize,
        /// The maximum size of the encoded bill, in bytes.
        result_bytes_max: usize,
    }
}

//! The prices of a protocol version. They are Pervade's own, and an Ethereum fork does not change them.

parameters! {
    /// The gas prices of the precompiles.
    GasPrices {
        /// The gas for reading a slot or an account that the transaction has accessed before (EIP-2929).
        warm_access: u64,
        /// The gas for the first read of a slot in a transaction. A first write costs this much more (EIP-2929).
        cold_slot: u64,
        /// The gas for the first access to an account in a transaction (EIP-2929).
        cold_account: u64,
        /// The gas for the first change of a slot that was zero before the transaction (EIP-2200).
        slot_set: u64,
        /// The gas for the first change of a slot that was not zero before the transaction (EIP-2929).
        slot_reset: u64,
        /// The refund for clearing a slot that was not zero before the transaction (EIP-3529).
        slot_clear_refund: u64,
        /// A write runs out of gas unless more than this much gas is left (EIP-2200).
        slot_write_sentry: u64,
        /// The gas per topic of a log.
        log_topic: u64,
        /// The gas per byte of the data of a log.
        log_byte: u64,
        /// The base gas of every call, successful or not. It covers about two microseconds of dispatch and journaling,
        /// and is three times a warm account access (EIP-2929).
        call: u64,
        /// The gas per word for decoding or encoding ABI data. Each word is copied and checked, so it costs twice as
        /// much as in `CALLDATACOPY`.
        abi_word: u64,
        /// The base gas of Keccak-256 (Yellow Paper, G_keccak256).
        keccak: u64,
        /// The gas per word of Keccak-256 (Yellow Paper, G_keccak256word).
        keccak_word: u64,
        /// The gas for verifying a secp256k1 signature, as in the precompile at 0x01.
        secp256k1: u64,
        /// The gas for verifying a P-256 signature, as in the precompile at 0x100 (EIP-7951).
        p256: u64,
        /// The gas for verifying an Ed25519 signature.
        ed25519: u64,
        /// The gas for decoding a public key, which can require a square root. It is half of the most expensive
        /// signature check.
        key: u64,
        /// The gas for decoding a thing's stored key in order to verify a signature. It pays for one square root.
        stored_key: u64,
        /// The base gas for reading a blob. It is one database lookup, like a cold storage slot (EIP-2929).
        content_read: u64,
        /// The gas per word for reading a blob.
        content_read_word: u64,
        /// The gas per word for storing a blob. It pays for disk space on every node, but is less than a tenth of a
        /// slot's price because the trie does not grow.
        content_write_word: u64,
        /// The base gas for a unit conversion. With extreme exponents, a conversion reduces fractions of a thousand
        /// bits.
        convert: u64,
        /// The gas for a value transfer (Yellow Paper, G_callvalue).
        transfer: u64,
        /// The additional gas for a transfer to an account that does not exist (Yellow Paper, G_newaccount).
        new_account: u64,
        /// The base cost of a log, excluding topics and data (Yellow Paper, G_log).
        log: u64,
        /// The base gas of a hash in a proof, as for SHA-256 (Yellow Paper, precompile 0x02).
        proof_hash: u64,
        /// The gas per hashed word for any hash function. It is 1.5 times the price of SHA-256, because Keccak-256 is
        /// slower.
        proof_hash_word: u64,
        /// The base gas for decoding CBOR or Protocol Buffers. It also covers the part of a short token's signature
        /// check that exceeds the EVM's price for a signature.
        proof_decode: u64,
        /// The gas per word for decoding CBOR or Protocol Buffers. A word can hold 32 items, each of which becomes a
        /// value in memory.
        proof_decode_word: u64,
        /// The gas for copying or comparing one name, account or node of the genesis file.
        genesis_entry: u64,
        /// The gas for deriving the address of a contract from its deployer, to authorize a binding.
        binding_hash: u64,
        /// The gas per word for parsing, normalizing and hashing an identifier.
        subject_word: u64,
        /// The gas per word for scanning a description.
        description_word: u64,
        /// The gas for building and validating one JSON value. A word can hold sixteen values, or be part of a single
        /// one.
        description_value: u64,
        /// The gas per word for finding and substituting the placeholders of a Thing Model.
        thing_model_word: u64,
        /// The gas for validating an instance's values, and for building and hashing its ID.
        instance: u64,
        /// The gas per word for decoding a batch and checking that its encoding is canonical.
        batch_word: u64,
        /// The gas per entry for decoding it and finding its group.
        batch_entry: u64,
        /// The gas per entry and per word of the batch's longest ID prefix, for copying, validating and comparing the
        /// prefix.
        batch_prefix_word: u64,
        /// An upper bound on the gas for the calldata and the verification of one confirmation.
        confirmation: u64,
        /// The gas that a gateway is refunded for the transaction itself (Yellow Paper, G_transaction).
        refund_transaction: u64,
        /// The gas that a gateway is refunded for a zero byte of calldata (EIP-2028).
        refund_zero_byte: u64,
        /// The gas that a gateway is refunded for any other byte of calldata (EIP-2028).
        refund_byte: u64,
        /// The flat gas for paying one refund. It does not depend on the base fee, which is zero in gas estimates.
        refund_payment: u64,
        /// The gas that the sender gets back if a payment clears both the allowance and the balance (EIP-3529).
        refund_clearing: u64,
        /// The gas for hashing a `RequestContent`, apart from the words of its affordance and input.
        request_hash: u64,
        /// Each device of a fleet command that is listed, updated or read.
        command_device: u64,
        /// The intrinsic gas of a system transaction with 32 bytes of calldata (Yellow Paper, EIP-2028, EIP-7623).
        scheduled_intrinsic: u64,
        /// The flat gas that is charged for the accounting after a callback.
        scheduled_finish: u64,
        /// The gas for hashing the domain and a struct of at most eight words.
        digest: u64,
        /// The gas for selecting a trigger and saving it after a step.
        trigger_step: u64,
        /// The gas for matching one reading against a trigger's filters.
        trigger_match: u64,
        /// The flat gas per trigger for its part of loading the list.
        trigger_list: u64,
        /// The gas that is set aside for recording and logging the messages that a trigger had to skip.
        trigger_skip: u64,
        /// The gas that is set aside for scheduling the `Skipped` notices of a list, which takes one new slot.
        trigger_list_skip: u64,
        /// The flat gas per owner for debiting its balance, paying the beneficiary and emitting the log.
        trigger_settlement: u64,
        /// The gas for comparing a value with a threshold, whose exponents can differ by 255.
        comparison: u64,
        /// The gas for computing a distance, which takes about forty wide multiplications.
        distance: u64,
        /// The additional gas for each position of an area.
        vertex: u64,
        /// The gas that a trigger's owner pays for each check of a `Silence` or `Geofence` timer.
        timer_check: u64,
        /// The gas per word of the arguments of `defineModel`, for encoding and hashing them again.
        model_word: u64,
        /// The gas per word of the name that `memberNamed` looks up.
        member_name_word: u64,
        /// The gas per word of the calldata of `enroll`. Each word can become a string or a list in memory.
        enroll_word: u64,
    }
}

parameters! {
    /// The prices of decoding a payload, in work units. A precompile charges one unit of gas for each.
    WorkPrices {
        /// The cost of parsing one byte of a payload or document into a value tree.
        parse_byte: u64,
        /// The cost of parsing one byte of CBOR or a similarly dense format. Five bytes can encode a number with
        /// hundreds of digits.
        parse_cbor_byte: u64,
        /// The cost of scanning one byte without building a tree, as for binary and ABI payloads.
        scan_byte: u64,
        /// The cost of visiting one record or schema field in a search.
        scan_entry: u64,
        /// The cost of one Protocol Buffers message. Two payload bytes can create an object.
        message: u64,
        /// The cost of one step: a field, an expression node, a condition or an element.
        step: u64,
        /// The base cost of an arithmetic operation, a conversion or a rounding.
        number: u64,
        /// The additional cost of arithmetic, per squared 64-bit word of the operands.
        number_words: u64,
        /// The cost of a logarithm, exponential, root or trigonometric function.
        curve: u64,
        /// The cost per byte of parsing a unit at run time.
        unit_byte: u64,
        /// The cost per byte of parsing and compiling a mapping document.
        compile_byte: u64,
        /// The cost per byte of encoding a payload.
        write_byte: u64,
    }
}

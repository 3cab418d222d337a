//! The behaviors that a version has added to those of version 3.

parameters! {
    /// The behaviors of the precompiles and of billing that depend on the version. Tables show 1 if a version has one.
    Features {
        /// A contract gets each firing once and in order. No burst, failure or lack of funds loses one.
        owed_firings: bool,
        /// A `Published` trigger marks late readings and ignores repeats, and a limit on a property without numbers is refused.
        checked_readings: bool,
        /// The Agreements contract lets an amendment move the end of the last period to a later time.
        longer_last_period: bool,
        /// An agreement can share a list of private devices. Beyond its time, its readers get only the nearest reading on each side, which counts for its bills even beyond the margin.
        narrow_holds: bool,
        /// A device may restart its sequence numbers. Only a message with the same number, time and payload is a replay.
        restarted_numbers: bool,
        /// The gateways of an expelled member leave the chain's gateways, and their signatures do not count.
        expelled_gateways: bool,
        /// A provider's signed payload is refused once it is old or has been superseded.
        fresh_payloads: bool,
        /// A PSA token needs a trusted lifecycle state, and may have the labels of `PSA_IOT_PROFILE_1`.
        psa_claims: bool,
        /// In the mappings that this version defines, `{:number}` does not stop in the middle of a number such as `8,9`.
        uncut_numbers: bool,
        /// A report can prove a range of an IPFS file with excerpts of blocks that do not fit into a transaction.
        content_excerpts: bool,
        /// A table can gain columns and indexes, and a row that lacks a column has its default.
        growing_tables: bool,
        /// A trigger or a bill that names a mapping also takes the mappings that only add the rules of new properties to it.
        continued_mappings: bool,
        /// The state records when each gateway of a private stream was added and removed, and whether it has committed in between.
        gateway_tenures: bool,
    }
}

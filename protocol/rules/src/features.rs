//! The behaviors that a version has added to those of version 3.

parameters! {
    /// The behaviors of the precompiles and of billing that depend on the version. Tables show 1 if a version has one.
    Features {
        /// A contract gets each firing once and in order. No burst, failure or lack of funds loses one.
        owed_firings: bool,
        /// In the mappings that this version defines, `{:number}` does not stop in the middle of a number such as `8,9`.
        uncut_numbers: bool,
        /// A report can prove a range of an IPFS file with excerpts of blocks that do not fit into a transaction.
        content_excerpts: bool,
        /// A table can gain columns and indexes, and a row that lacks a column has its default.
        growing_tables: bool,
    }
}

//! Reads an agreement from the contract's logs, and checks them against its state.
mod agreement;
mod annexes;
mod cache;
mod head;
mod journal;
mod pending;
mod period;
mod version;

pub use agreement::Agreement;
pub(crate) use annexes::{Annexes, KnownAnnex};
pub(crate) use cache::AgreementCache;
pub(crate) use head::{Head, contract, overlapping_ids, rules_in, rules_of_draft, terms};
pub(crate) use journal::{DatedLog, Journal};
pub use pending::Pending;
pub use period::PeriodRecord;
pub use version::Version;

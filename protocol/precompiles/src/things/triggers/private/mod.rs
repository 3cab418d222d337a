//! Private triggers, whose state is a set of facts that only grows.
//!
//! ```text
//! endorse (both parties) --.
//! disclose ----------------+--> facts --> outbox --> delivery --> action
//! claim, refute, conclude -'
//! ```
//!
//! A private trigger is in no thing's list, so messages never evaluate it. Its only timer ends it at its expiry. It
//! extends the record of a trigger:
//!
//! ```text
//!   +7   terms and counters, +8 device                                   agreement.rs
//!   +9   the established marks                                           marks.rs
//!   +10  mapping(party and mark => whether it has endorsed the mark)     facts.rs
//!   +11  table of claims                                                 silence.rs
//! ```
mod agreement;
mod disclosure;
mod facts;
mod judge;
mod marks;
mod silence;

pub use agreement::{PrivateTrigger, open_triggers, trigger};
pub(in crate::things) use agreement::{approve, create, private_trigger_of};
pub(super) use agreement::{check_owner_may_delete, is_beyond};
pub(in crate::things) use disclosure::disclose;
pub(in crate::things) use facts::endorse;
pub use judge::{Judge, Source, Unproven, to_endorse, unproven};
pub use silence::{Claim, claims};
pub(in crate::things) use silence::{claim, conclude, refute};

//! Triggers, which call a contract at a given time or when readings meet a condition. `docs/specification/triggers.md`
//! specifies their behavior.
//!
//! ```text
//! message --> evaluation --> step --.                                   kinds: state machines
//! timer wheel --> timers -----------+--> mailbox --> order --> delivery --> action --> failures
//! thing's owner --> status ---------'       ^                                             |
//!                                           '------------------ retries <-----------------'
//! ```
//!
//! A waiting firing never affects how a reading is evaluated. A trigger's outbox counts its entries. Version 3 also
//! stores them there, and later versions in the mailbox that all triggers of a contract share.
//!
//! ```text
//! Trigger at keccak256(id . 2):
//!   +0  owner and status, +1 hash of the blob with the definition, +2 outbox, +3 marks      record.rs
//!   +4  mapping(uint64 index => Entry) queued firings and notices                           outbox.rs
//!   +5  mapping(uint184 key => state) state of each thing and subject                       step.rs, kinds/, lane.rs
//!   +6  state of the whole trigger: schedule, pair of things or parked timers               step.rs, timers.rs
//!   +7  to +9 the devices and reporter of a private trigger                                 private/
//!   +10 and +11 failed firings                                                              failures.rs
//! Triggers on a thing or fleet at keccak256(generation . keccak256(thing . 10))             list.rs
//! Triggers on a fleet's instances at keccak256(fleet number + 2^64 * generation . 11)       changes.rs
//! Number of changes to a fleet's settings at keccak256(fleet number . 12)                   changes.rs
//! ```
mod batch;
mod billing;
pub(super) mod changes;
mod definition;
pub(super) mod delivery;
mod evaluation;
mod failures;
mod functions;
mod inbox;
mod job;
mod kinds;
mod lane;
mod list;
mod mail;
mod mailbox;
mod meetings;
mod order;
mod outbox;
pub(super) mod private;
mod record;
mod resumption;
pub(super) mod retries;
mod sorter;
mod step;
#[cfg(test)]
mod tests;
mod timers;

pub(super) use evaluation::dispatch;
pub use evaluation::evaluation_gas;
pub(super) use functions::{
    create_message_trigger, create_trigger, delete_trigger, funded_calls, resume_trigger, trigger_deposit, trigger_of,
};
pub(super) use inbox::{AcceptedMessage, Inbox};
pub(super) use mailbox::Cursor;
pub(super) use order::{Turn, clear_discarded_mail, next_turn};
pub(super) use record::Trigger;
pub(super) use resumption::resume_next;
pub(super) use step::is_raised;
pub(super) use timers::check_timer;

use crate::slots::Field;
use alloy_primitives::U256;

/// Builds a storage word from fields that do not overlap.
#[inline]
fn pack<const N: usize>(fields: [(Field, u64); N]) -> U256 {
    // A trigger's words are packed after each step, and shifting a whole word for each field would dominate that.
    let mut limbs = [0; U256::LIMBS + 1];
    for (Field { offset, bits }, value) in fields {
        let value = value & u64::MAX.wrapping_shr(64u16.saturating_sub(bits).into());
        let shifted = u128::from(value).wrapping_shl((offset % 64).into());
        let limb = usize::from(offset / 64);
        limbs[limb] |= shifted as u64;
        limbs[limb.saturating_add(1)] |= (shifted >> 64) as u64;
    }
    let [limbs @ .., _] = limbs;
    U256::from_limbs(limbs)
}

/// Converts seconds to milliseconds.
const fn to_ms(seconds: u64) -> u64 {
    seconds.saturating_mul(1_000)
}

/// Returns the cost in wei of `gas` at `price` wei per gas.
pub(super) fn cost(gas: u64, price: impl Into<u128>) -> U256 {
    U256::from(gas).saturating_mul(U256::from(price.into()))
}

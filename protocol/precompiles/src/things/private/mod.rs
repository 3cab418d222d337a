//! Private streams, whose messages stay off chain. `docs/specification/private-streams.md` specifies them, and their
//! triggers are in `triggers/private`. The public functions are read-only queries for the rest of the node.
//!
//! ```text
//! Stream at keccak256(stream . 33), next to its registry entry:
//!   +0      counters, +3 batches, +4 tombstones, +5 gateways by index    pervade_contracts::private::layout
//!   +1      settings, +2 hash of the definition                          stream.rs
//!   +6      mapping(gateway => its sequence number and index)            stream.rs
//!   +7      table of readers                                             readers.rs
//!   +9      table of open triggers                                       triggers/private
//!   +11     table of challenges, +13 mapping(member => open challenges),
//!           +14 mapping(member and batch => is disputed)                 challenges.rs
//!   +15     table of pending erasures                                    erasure.rs
//!   +19-21  the holds of agreements                                      agreement_holds.rs
//!   +22-23  the past holds, which old tombstones spare                   past_holds.rs
//!   +24-26  the lists of devices that holds can name                     device_lists.rs
//!   +27-28  the assignments, and the tenures of the gateways             tenures.rs
//!   +32     the batches that have left the state                         stream.rs
//! ```
mod agreement_holds;
mod batches;
mod challenges;
mod decoder;
mod device_lists;
mod erasure;
mod past_holds;
mod readers;
mod stream;
mod table;
mod tenures;

pub use super::triggers::private::{Evaluator, PrivateMessage, PrivateTrigger, open_triggers, trigger};
pub(super) use agreement_holds::set_hold;
pub use batches::{batch, sequence};
pub use challenges::{Challenge, challenges, is_disputed};
pub use decoder::Decoder;
pub use device_lists::device_lists;
pub(super) use device_lists::{covers_devices, define_device_list};
pub use erasure::{
    PendingErasure, can_expire, first_overdue_day, hold_history, hold_history_of, pending_erasures, tombstones,
};
pub use readers::{Reader, Scope, names_reader, readers, readers_of, scope};
pub(super) use stream::StreamRecord;
pub use stream::{gateways, stream, streams};
pub(super) use table::{Key, Row, Table};
pub(super) use tenures::record_assignment;

use super::{Result, custom, triggers, triggers::private as reported, uptime::Clock};
use crate::{Access, Frame, governance};
use alloy_primitives::Bytes;
use alloy_sol_types::SolCall;
use pervade_contracts::IPrivateStreams as abi;

/// Executes a function of `IPrivateStreams`.
pub(super) fn call(frame: &mut Frame<'_>, selector: [u8; 4]) -> Result<Bytes> {
    use Access::{Payable, View, Write};
    match selector {
        abi::registerPrivateCall::SELECTOR => frame.dispatch(Write, stream::register),
        abi::updateDefinitionCall::SELECTOR => frame.dispatch(Write, stream::update_definition),
        abi::privateStreamOfCall::SELECTOR => {
            frame.dispatch(View, |frame, call: abi::privateStreamOfCall| stream(frame, call.stream))
        }
        abi::setReaderCall::SELECTOR => frame.dispatch(Write, readers::set_reader),
        abi::readerOfCall::SELECTOR => frame.dispatch(View, readers::reader_of),
        abi::commitCall::SELECTOR => triggers::dispatch(frame, batches::commit),
        abi::batchOfCall::SELECTOR => {
            frame.dispatch(View, |frame, call: abi::batchOfCall| batch(frame, call.stream, call.batch))
        }
        abi::sequenceOfCall::SELECTOR => {
            frame.dispatch(View, |frame, call: abi::sequenceOfCall| sequence(frame, call.stream, call.gateway))
        }
        abi::joinOfCall::SELECTOR => frame.dispatch(View, tenures::join_of),
        abi::createPrivateTriggerCall::SELECTOR => frame.dispatch(Payable, reported::create),
        abi::privateTriggerOfCall::SELECTOR => frame.dispatch(View, reported::private_trigger_of),
        abi::reportFiringsCall::SELECTOR => frame.dispatch(Write, reported::report),
        abi::challengeCall::SELECTOR => frame.dispatch(Write, challenges::challenge),
        abi::withdrawChallengeCall::SELECTOR => frame.dispatch(Write, challenges::withdraw),
        abi::declareDisputeCall::SELECTOR => frame.dispatch(Write, challenges::declare_dispute),
        abi::setRetentionCall::SELECTOR => frame.dispatch(Write, erasure::set_retention),
        abi::eraseCall::SELECTOR => frame.dispatch(Write, erasure::erase),
        abi::completeErasureCall::SELECTOR => frame.dispatch(Write, erasure::complete),
        abi::expireCall::SELECTOR => frame.dispatch(Write, erasure::expire),
        abi::tombstoneOfCall::SELECTOR => frame.dispatch(View, erasure::tombstone_of),
        _ => Err(frame.unknown_function()),
    }
}

/// Returns the member that the caller acts for, or reverts.
pub(super) fn calling_member(frame: &mut Frame<'_>) -> Result<u32> {
    let account = frame.call().caller;
    governance::acting_member(frame, account)?.ok_or_else(|| custom(&abi::MemberRequired { account }))
}

/// Reverts unless the uptime is later than `deadline`.
pub(super) fn check_passed(frame: &mut Frame<'_>, deadline: u64) -> Result<()> {
    let deadline = deadline.saturating_add(Clock::load(frame)?.lag());
    if frame.call().block_timestamp > deadline { Ok(()) } else { Err(custom(&abi::ResponsePending { deadline })) }
}

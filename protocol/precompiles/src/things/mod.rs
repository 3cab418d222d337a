//! The Things precompile: the registry of things, their messages, requests from contracts, and triggers.
//!
//! ```text
//! publish, ingest -------> observations --> triggers --.
//!                           time --> wheel ------------+--> queue --> end-of-block phase --> contract
//! request --> report (aggregation) --------------------'
//! ```
//!
//! The account's storage follows Solidity's layout:
//!
//! ```text
//! slot  content
//! 0     mapping(bytes32 => Thing)                               entry.rs
//! 1     uint256 number of triggers; IDs start at 1
//! 2     mapping(uint256 => Trigger)                             triggers/
//! 3     mapping(address => Balance)                             balances.rs
//! 4-7   the queue of scheduled calls                            queue.rs
//! 8-9   the timer wheel                                         wheel.rs
//! 10    mapping(thing => mapping(generation => TriggerList))    triggers/
//! 11    mapping(fleet generation => uint256[] instance triggers) triggers/
//! 12    mapping(fleet number => uint32 revision)                triggers/
//! 13    uint256 number of requests; IDs start at 1
//! 14    mapping(uint256 => Request)                             requests/
//! 15    mapping(address => uint256 open requests)
//! 16    mapping(uint256 key => Quota)                           quotas.rs
//! 17    mapping(uint64 second => mapping(address => calls))     wheel.rs
//! 18    the gas price of scheduled calls                        price.rs
//! 19    uint256 number of fleets
//! 20    mapping(uint256 number => bytes32 fleet)                entry.rs
//! 21    mapping(bytes32 => Stream)                              ingest.rs
//! 22    mapping(owner => mapping(gateway => uint128 allowance)) refunds.rs
//! 29    mapping(address => uint64 version)                      grants.rs
//! 30    mapping(uint64 block => bytes32 hash)                   requests/challenge.rs
//! 31    mapping(bytes32 derived name => bytes32 name)           names.rs
//! 32    mapping(address => bytes32[] fleets)                    names.rs
//! 33    mapping(bytes32 => private Stream)                      private/
//! 34    bytes32[] private streams                               private/stream.rs
//! 35-38 the clock of deadlines                                  uptime.rs
//! 48    mapping(bytes32 => Counts)                              counts.rs
//! 60    the progress of removing finished requests              requests/removal.rs
//! 70    mapping(address => Mailbox)                             triggers/mailbox.rs
//! 71    mapping(address => Arrears)                             arrears.rs
//! 72    mapping(address => address operator)                    triggers/retries.rs
//! 80-82 the corrections of readings                             corrections.rs
//! ```
mod accounts;
mod arrears;
mod backoff;
mod balances;
mod corrections;
mod counts;
mod description;
mod entry;
mod expected;
mod fleets;
mod geodesy;
mod grants;
mod ingest;
mod messages;
mod meter_records;
mod names;
mod number_set;
mod observations;
mod options;
mod presence;
mod price;
pub mod private;
mod queries;
mod queue;
mod quotas;
mod recorder;
mod refunds;
mod registry;
mod requests;
mod scheduler;
mod sequences;
mod settlement;
mod shares;
pub(crate) mod signatures;
#[cfg(test)]
mod tests;
mod transfers;
mod triggers;
mod uptime;
mod wheel;

pub use corrections::{changed_corrections, correction, has_accepted_correction};
pub use description::check as check_description;
pub use expected::{ExpectedSignature, PendingCall, expected_signatures};
pub use grants::{GrantRecord, binding_expiry, own_grant};
pub(crate) use options::latest_generation;
pub use queries::{
    KeyRecord, RequestRecord, ThingRecord, any_urgent, delivery, described_at, failed_firings, first_registered_at,
    fleet_of, funded_calls, is_trigger_raised, key_of, next_due_time, request, requests, requests_of_gateway, stream,
    thing, trigger, with_id,
};
pub use queue::ScheduledCall;
pub use requests::{ContentRange, keep_parent_hash, remove_finished};
pub(crate) use requests::{RequestSource, fetch};
pub use scheduler::{Callback, emit_failure, finish_call, is_due, plan, promote, start_call};
pub use triggers::evaluation_gas;
pub use uptime::{advance_uptime, deadline_time, end_of_wait, pass_deadlines};

use crate::{Access, Frame, Precompile, PrecompileError};
use alloy_primitives::{Bytes, U256};
use alloy_sol_types::{SolCall, SolError};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IFleetCommands,
    IThings::{self, TrustLevel},
    Rules,
};

const fn slot(index: u64) -> U256 {
    U256::from_limbs([index, 0, 0, 0])
}
const THINGS: U256 = slot(0);
const TRIGGER_COUNT: U256 = slot(1);
const TRIGGERS: U256 = slot(2);
const BALANCES: U256 = slot(3);
const RING: U256 = slot(4);
const RING_PAYERS: U256 = slot(5);
const PAYERS: U256 = slot(6);
const PAYER_ITEMS: U256 = slot(7);
const WHEEL: U256 = slot(8);
const BUCKETS: U256 = slot(9);
const TRIGGER_LISTS: U256 = slot(10);
const INSTANCE_TRIGGERS: U256 = slot(11);
const FLEET_REVISIONS: U256 = slot(12);
const REQUEST_COUNT: U256 = slot(13);
const REQUESTS: U256 = slot(14);
const OPEN_REQUESTS_OF: U256 = slot(15);
const QUOTAS: U256 = slot(16);
const SECONDS: U256 = slot(17);
const DUE_PRICE: U256 = slot(18);
const FLEET_COUNT: U256 = slot(19);
const FLEETS: U256 = slot(20);
const STREAMS: U256 = slot(21);
const ALLOWANCES: U256 = slot(22);
const VERSIONS: U256 = slot(29);
const BLOCK_HASHES: U256 = slot(30);
const RECEIVED_NAMES: U256 = slot(31);
const OWNER_FLEETS: U256 = slot(32);
const PRIVATE_STREAM_LIST: U256 = slot(34);
const UPTIME: U256 = slot(35);
const REQUEST_REMOVAL: U256 = slot(60);
const MAILBOXES: U256 = slot(70);
const ARREARS: U256 = slot(71);
const OPERATORS: U256 = slot(72);

/// The maximum gas of a system transaction in addition to its callback's gas.
///
/// Stored deposits were computed with it and are released with it, so no later version may need more.
const CALLBACK_OVERHEAD_GAS_WORST: u64 = Rules::V3.gas.scheduled_intrinsic + Rules::V3.limits.callback_overhead_gas;

type Result<T> = std::result::Result<T, PrecompileError>;

fn custom<E: SolError>(error: &E) -> PrecompileError {
    PrecompileError::custom(error)
}

/// The Things precompile.
pub struct Things;

impl Precompile for Things {
    fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes> {
        use Access::{Payable, View, Write};
        use IThings as abi;
        match frame.active_selector(THINGS_ADDRESS)? {
            abi::registerCall::SELECTOR => frame.dispatch(Write, registry::register),
            abi::updateCall::SELECTOR => frame.dispatch(Write, registry::update),
            abi::rotateKeyCall::SELECTOR => frame.dispatch(Write, registry::rotate_key),
            abi::resolveCall::SELECTOR => frame.dispatch(View, names::resolve),
            abi::offerTransferCall::SELECTOR => frame.dispatch(Write, transfers::offer),
            abi::acceptTransferCall::SELECTOR => frame.dispatch(Write, transfers::accept),
            abi::transferOfferOfCall::SELECTOR => frame.dispatch(View, transfers::offer_of),
            abi::retireCall::SELECTOR => frame.dispatch(Write, registry::retire),
            abi::assignGatewaysCall::SELECTOR => frame.dispatch(Write, registry::assign_gateways),
            abi::setMinTrustLevelCall::SELECTOR => frame.dispatch(Write, registry::set_min_trust_level),
            abi::minTrustLevelOfCall::SELECTOR => frame.dispatch(View, registry::trust_level_of),
            abi::setOptionsCall::SELECTOR => frame.dispatch(Write, options::set),
            abi::optionsOfCall::SELECTOR => frame.dispatch(View, options::get),
            abi::grantCall::SELECTOR => frame.dispatch(Write, grants::grant),
            abi::grantVersionCall::SELECTOR => frame.dispatch(Write, grants::grant_version),
            abi::startVersionCall::SELECTOR => frame.dispatch(Write, grants::start_version),
            abi::grantBindingCall::SELECTOR => frame.dispatch(Write, grants::grant_binding),
            abi::releaseBindingCall::SELECTOR => frame.dispatch(Write, grants::release_binding),
            abi::boundUntilCall::SELECTOR => frame.dispatch(View, grants::bound_until),
            abi::thingOfCall::SELECTOR => frame.dispatch(View, registry::thing_of),
            abi::gatewaysOfCall::SELECTOR => frame.dispatch(View, registry::gateways_of),
            abi::grantOfCall::SELECTOR => frame.dispatch(View, grants::grant_of),
            abi::registerFleetCall::SELECTOR => frame.dispatch(Write, fleets::register),
            abi::enrollCall::SELECTOR => {
                frame.charge_words(frame.call().input.len(), frame.rules().gas.enroll_word)?;
                frame.dispatch(Write, fleets::enroll)
            }
            abi::setEnrollmentQuotaCall::SELECTOR => frame.dispatch(Write, fleets::set_enrollment_quota),
            abi::enrollmentQuotaOfCall::SELECTOR => frame.dispatch(View, fleets::enrollment_quota_of),
            abi::instancesOfCall::SELECTOR => frame.dispatch(View, fleets::instances_of),
            abi::isOfflineCall::SELECTOR => frame.dispatch(View, messages::is_offline),
            abi::quoteCall::SELECTOR => frame.dispatch(View, requests::quote),
            abi::requestCall::SELECTOR => frame.dispatch(Payable, requests::request),
            abi::cancelCall::SELECTOR => frame.dispatch(Write, requests::cancel),
            abi::queueCall::SELECTOR => frame.dispatch(Write, requests::queue),
            abi::reportCall::SELECTOR => triggers::dispatch(frame, requests::report),
            abi::retryCallbackCall::SELECTOR => frame.dispatch(Payable, requests::retry_callback),
            abi::requestOfCall::SELECTOR => frame.dispatch(View, requests::request_of),
            abi::challengeOfCall::SELECTOR => frame.dispatch(View, requests::challenge_of),
            abi::statusOfCall::SELECTOR => frame.dispatch(View, requests::status_of),
            abi::resultOfCall::SELECTOR => frame.dispatch(View, requests::result_of),
            abi::pendingCall::SELECTOR => frame.dispatch(View, requests::pending),
            IFleetCommands::commandFleetCall::SELECTOR => frame.dispatch(Payable, requests::fleet::command),
            IFleetCommands::updateDevicesCall::SELECTOR => frame.dispatch(Write, requests::fleet::update),
            IFleetCommands::devicesOfCall::SELECTOR => frame.dispatch(View, requests::fleet::devices_of),
            IFleetCommands::summaryOfCall::SELECTOR => frame.dispatch(View, requests::fleet::summary_of),
            abi::publishCall::SELECTOR => triggers::dispatch(frame, messages::publish),
            abi::publishBatchCall::SELECTOR => triggers::dispatch(frame, messages::publish_batch),
            abi::ingestCall::SELECTOR => triggers::dispatch(frame, ingest::ingest),
            abi::streamHeadCall::SELECTOR => frame.dispatch(View, ingest::stream_head),
            abi::setAllowanceCall::SELECTOR => frame.dispatch(Payable, refunds::set_allowance),
            abi::allowanceOfCall::SELECTOR => frame.dispatch(View, refunds::allowance_of),
            abi::isPublishedCall::SELECTOR => frame.dispatch(View, messages::is_published),
            abi::fingerprintsOfCall::SELECTOR => frame.dispatch(View, messages::fingerprints_of),
            abi::arePublishedCall::SELECTOR => frame.dispatch(View, messages::are_published),
            abi::createTriggerCall::SELECTOR => frame.dispatch(Payable, triggers::create_trigger),
            abi::createMessageTriggerCall::SELECTOR => frame.dispatch(Payable, triggers::create_message_trigger),
            abi::triggerDepositCall::SELECTOR => frame.dispatch(View, triggers::trigger_deposit),
            abi::deleteTriggerCall::SELECTOR => frame.dispatch(Write, triggers::delete_trigger),
            abi::resumeTriggerCall::SELECTOR => frame.dispatch(Payable, triggers::resume_trigger),
            abi::triggerOfCall::SELECTOR => frame.dispatch(View, triggers::trigger_of),
            abi::deliveryOfCall::SELECTOR => frame.dispatch(View, triggers::retries::delivery_of),
            abi::hasFailedCall::SELECTOR => frame.dispatch(View, triggers::retries::has_failed),
            abi::retryFiringCall::SELECTOR => frame.dispatch(Write, triggers::retries::retry_firing),
            abi::skipFiringCall::SELECTOR => frame.dispatch(Write, triggers::retries::skip_firing),
            abi::setOperatorCall::SELECTOR => frame.dispatch(Write, triggers::retries::set_operator),
            abi::claimOperatorCall::SELECTOR => frame.dispatch(Write, triggers::retries::claim_operator),
            abi::fundCall::SELECTOR => frame.dispatch(Payable, |frame, call: abi::fundCall| {
                balances::fund(frame, call.account, frame.call().value)?;
                Ok(abi::fundReturn {})
            }),
            abi::balanceOfCall::SELECTOR => frame.dispatch(View, |frame, call: abi::balanceOfCall| {
                let (free, reserved) = balances::load(frame, call.account)?;
                Ok(abi::balanceOfReturn { free, reserved })
            }),
            abi::withdrawCall::SELECTOR => frame.dispatch(Write, balances::withdraw),
            abi::countReadingsCall::SELECTOR => frame.dispatch(Write, counts::count_readings),
            abi::invalidateReadingsCall::SELECTOR => frame.dispatch(Write, corrections::invalidate),
            abi::decodeAgainCall::SELECTOR => frame.dispatch(Write, corrections::decode_again),
            abi::acceptCorrectionCall::SELECTOR => frame.dispatch(Write, corrections::accept),
            abi::withdrawCorrectionCall::SELECTOR => frame.dispatch(Write, corrections::withdraw),
            selector => settlement::call(frame, selector),
        }
    }
}

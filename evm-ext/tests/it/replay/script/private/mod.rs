//! The two networks with private streams and agreements.
mod agreements;
mod commands;
mod corrections;
mod counts;
mod fleets;
mod public;
mod redecodings;
mod reports;
mod signatures;
mod streams;

pub(super) use agreements::{record as record_agreements, record_deadlines, record_lists};
pub(super) use commands::record as record_commands;
pub(super) use corrections::record as record_corrections;
pub(super) use counts::record as record_counts;
pub(super) use fleets::record as record_fleets;
pub(super) use public::record as record_public;
pub(super) use redecodings::record as record_redecodings;
pub(super) use reports::record as record_reports;
pub(super) use signatures::{record as record_signatures, record_chosen_times};
pub(super) use streams::{record as record_streams, record_joins};

use super::{devices::*, triggers, *};
use pervade_chainspec::{BaseFeeRule, BeneficiaryRule};
use pervade_contracts::{IPrivateStreams::*, IThings, private as hashes};

/// The members: that of [`OWNER`], that of [`OTHER`], and that of [`ADMIN`], which is a party to nothing.
const CARRIER: u32 = 1;
const RETAILER: u32 = 2;
const AUDITOR: u32 = 3;
const GATEWAY: Actor = GATEWAYS[0];

pub(super) fn genesis() -> String {
    genesis_file(network())
}

pub(super) fn deadlines_genesis() -> String {
    genesis_file(NetworkParams {
        chain_id: 7104,
        validators: VALIDATORS.map(|actor| validator(actor, 1)).to_vec(),
        beneficiary: BeneficiaryRule::Fixed { address: unused_address(0) },
        base_fee: BaseFeeRule::Fixed { value: 2_000_000_000 },
        ..network()
    })
}

fn network() -> NetworkParams {
    let members = [("carrier", OWNER), ("retailer", OTHER), ("auditor", ADMIN)];
    NetworkParams {
        members: members.map(|(name, admin)| MemberConfig::new(name, admin.address())).to_vec(),
        gas_limit: 600_000_000,
        transaction_gas_limit: 100_000_000,
        precompiles: PrecompileActivations::all_from_genesis(),
        ..NetworkParams::new(7103, vec![validator(VALIDATORS[0], 1)])
    }
}

fn fund(contract: Actor) -> IThings::fundCall {
    IThings::fundCall { account: contract.address() }
}

fn stream_registration(number: usize, is_fleet: bool) -> registerPrivateCall {
    let gateways = addresses(&GATEWAYS[..2]);
    registerPrivateCall { blindedId: word(number), isFleet: is_fleet, definitionHash: word(0xdef), gateways }
}

fn reader(stream: B256, member: u32, device: B256) -> setReaderCall {
    setReaderCall { stream, member, device, fromTime: 0, toTime: u64::MAX }
}

/// A stream, with the number of batches that [`GATEWAY`] has committed to it.
struct Stream {
    name: B256,
    batches: u64,
}

impl Stream {
    fn register(chain: &mut Recorder, number: usize, is_fleet: bool) -> Self {
        Self { name: chain.get(OWNER, stream_registration(number, is_fleet)), batches: 0 }
    }

    /// Commits a batch with the time of the next block, and returns its number.
    #[track_caller]
    fn commit(&mut self, chain: &mut Recorder) -> u64 {
        self.batches += 1;
        let stream = self.name;
        let sequence = self.batches;
        let time_ms = chain.now * 1_000;
        chain
            .send(GATEWAY, commitCall { stream, sequence, root: word(1), count: 1, firstMs: time_ms, lastMs: time_ms });
        sequence
    }
}

fn silence(stream: B256) -> IThings::Trigger {
    IThings::Trigger { thing: stream, duration: 100, ..triggers::trigger(IThings::TriggerKind::Silence) }
}

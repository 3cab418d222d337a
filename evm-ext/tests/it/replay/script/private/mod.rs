//! The two networks with private streams and agreements.
mod agreements;
mod commands;
mod counts;
mod facts;
mod fleets;
mod public;
mod signatures;
mod streams;

pub(super) use agreements::{record as record_agreements, record_deadlines};
pub(super) use commands::record as record_commands;
pub(super) use counts::record as record_counts;
pub(super) use facts::record as record_facts;
pub(super) use fleets::record as record_fleets;
pub(super) use public::record as record_public;
pub(super) use signatures::{record as record_signatures, record_chosen_times};
pub(super) use streams::record as record_streams;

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

/// A stream, with the batches that [`GATEWAY`] has committed to it.
struct Stream {
    name: B256,
    mapping: B256,
    /// The tags and messages of each batch.
    batches: Vec<Vec<(B256, PrivateMessage)>>,
}

impl Stream {
    fn register(chain: &mut Recorder, number: usize, is_fleet: bool, mapping: B256) -> Self {
        Self { name: chain.get(OWNER, stream_registration(number, is_fleet)), mapping, batches: Vec::new() }
    }

    /// Commits the payloads of devices with the time of the next block, and returns the number of the batch.
    #[track_caller]
    fn commit(&mut self, chain: &mut Recorder, payloads: &[(B256, &str)]) -> u64 {
        let time_ms = chain.now * 1_000;
        let message = |(device, payload): &(B256, &str)| {
            let (payload, signature) = (bytes(payload), Bytes::new());
            let message = PrivateMessage {
                timeMs: time_ms,
                mappingId: self.mapping,
                possibleDuplicate: false,
                payload,
                signature,
            };
            (*device, message)
        };
        let messages = payloads.iter().map(message).collect();
        self.commit_messages(chain, messages)
    }

    #[track_caller]
    fn commit_messages(&mut self, chain: &mut Recorder, messages: Vec<(B256, PrivateMessage)>) -> u64 {
        let (time_ms, count) = (chain.now * 1_000, messages.len() as u32);
        self.batches.push(messages);
        let batch = self.batches.len() as u64;
        let root = hashes::root(self.entries(batch));
        let call = commitCall { stream: self.name, sequence: batch, root, count, firstMs: time_ms, lastMs: time_ms };
        chain.send(GATEWAY, call);
        batch
    }

    fn messages(&self, batch: u64) -> &[(B256, PrivateMessage)] {
        &self.batches[batch as usize - 1]
    }

    /// Returns the leaves of a device. The salt of a message is its index in the batch.
    fn leaves(&self, batch: u64, device: B256) -> Vec<B256> {
        let own = self.messages(batch).iter().enumerate().filter(|(_, (tag, _))| *tag == device);
        own.map(|(index, (_, message))| hashes::leaf(word(index), message.into())).collect()
    }

    fn entries(&self, batch: u64) -> Vec<(B256, B256)> {
        let entry = |(device, _): &(B256, _)| (key(*device, batch), hashes::device_value(&self.leaves(batch, *device)));
        self.messages(batch).iter().map(entry).collect()
    }

    fn proof(&self, batch: u64, device: B256) -> Vec<Bytes> {
        hashes::proofs(self.entries(batch), &[key(device, batch)]).1.remove(0)
    }

    fn disclosure(&self, batch: u64, index: usize) -> Disclosure {
        let (device, message) = self.messages(batch)[index].clone();
        let (leaves, proof) = (self.leaves(batch, device), self.proof(batch, device));
        Disclosure { batch, message, salt: word(index), leaves, proof, ..Disclosure::default() }
    }
}

fn key(device: B256, sequence: u64) -> B256 {
    hashes::trie_key(device, GATEWAY.address(), sequence)
}

/// Returns the creation of a trigger on which the retailer relies for a day.
fn private_trigger(chain: &Recorder, trigger: IThings::Trigger, device: B256) -> createPrivateTriggerCall {
    let terms = Terms { device, counterparty: RETAILER, expiry: chain.now + 86_400, responseSeconds: 60 };
    createPrivateTriggerCall { trigger, terms }
}

fn silence(stream: B256) -> IThings::Trigger {
    IThings::Trigger { thing: stream, duration: 100, ..triggers::trigger(IThings::TriggerKind::Silence) }
}

/// Creates a trigger of the first consumer, and approves it.
#[track_caller]
fn open(chain: &mut Recorder, trigger: IThings::Trigger, device: B256) -> U256 {
    let id = chain.get(consumer(0), private_trigger(chain, trigger, device));
    chain.send(OWNER, approveTriggerCall { triggerId: id });
    id
}

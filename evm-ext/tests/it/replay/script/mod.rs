//! The scripts that record the chains, with their accounts, contracts and helpers.
//!
//! The scripts run only to record, in the order of their segments. Limits are literal numbers, so that a script also
//! checks them.
mod database;
mod deliveries;
mod devices;
mod edges;
mod governance;
mod grammars;
mod growth;
mod mappings;
mod messages;
mod permissions;
mod private;
mod proofs;
mod readings;
mod registry;
mod requests;
mod restarts;
mod semantics;
mod triggers;
mod upgrade;

use crate::replay::{
    files::{Network, Segment},
    recorder::Recorder,
};
use alloy_primitives::{Address, B256, Bytes, I256, U256, hex, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use pervade_chainspec::{ChainSpec, MemberConfig, NetworkParams, NodeId, PrecompileActivations, ValidatorConfig};
use pervade_contracts::addresses::{CONTRACT_DATABASE_ADDRESS, PRECOMPILE_ADDRESSES, THINGS_ADDRESS};
use pervade_evm_ext::test_utils::forwarder;

/// A network with a dynamic base fee and without permissions.
pub(crate) static OPEN: Network = Network {
    name: "open",
    genesis: open_genesis,
    segments: &[
        Segment { name: "01-governance", script: governance::record },
        Segment { name: "02-semantics", script: semantics::record },
        Segment { name: "03-registry", script: registry::record },
        Segment { name: "04-messages", script: messages::record },
        Segment { name: "05-requests", script: requests::record },
        Segment { name: "06-readings", script: readings::record },
        Segment { name: "07-triggers", script: triggers::record },
        Segment { name: "08-database", script: database::record },
        Segment { name: "09-proofs", script: proofs::record },
        Segment { name: "10-mappings", script: mappings::record },
        Segment { name: "11-edges", script: edges::record },
        Segment { name: "12-grammars", script: grammars::record },
        Segment { name: "13-deliveries", script: deliveries::record },
        Segment { name: "13-growth", script: growth::record },
    ],
};

/// A network with permissions, and with quotas instead of fees.
pub(crate) static PERMISSIONED: Network = Network {
    name: "permissioned",
    genesis: permissions::genesis,
    segments: &[Segment { name: "01-permissions", script: permissions::record }],
};

/// A network of members with private streams, agreements and large fleets.
pub(crate) static PRIVATE: Network = Network {
    name: "private",
    genesis: private::genesis,
    segments: &[
        Segment { name: "01-public-things", script: private::record_public },
        Segment { name: "02-private-streams", script: private::record_streams },
        Segment { name: "03-private-triggers", script: private::record_reports },
        Segment { name: "04-agreements", script: private::record_agreements },
        Segment { name: "05-fleet-commands", script: private::record_commands },
        Segment { name: "06-counts", script: private::record_counts },
        Segment { name: "07-large-fleets", script: private::record_fleets },
        Segment { name: "08-signatures", script: private::record_signatures },
        Segment { name: "09-chosen-times", script: private::record_chosen_times },
        Segment { name: "10-corrections", script: private::record_corrections },
        Segment { name: "11-decoding-again", script: private::record_redecodings },
        Segment { name: "12-device-lists", script: private::record_lists },
        Segment { name: "13-joins", script: private::record_joins },
    ],
};

/// A network with halts, a fixed base fee and a fixed beneficiary.
pub(crate) static DEADLINES: Network = Network {
    name: "deadlines",
    genesis: private::deadlines_genesis,
    segments: &[Segment { name: "01-deadlines", script: private::record_deadlines }],
};

/// A network that activates the test version by vote.
pub(crate) static UPGRADED: Network = Network {
    name: "upgraded",
    genesis: upgrade::genesis,
    segments: &[Segment { name: "01-upgrade", script: upgrade::record }],
};

/// A network that starts with the previous version, and activates the newest one by vote.
pub(crate) static CONTINUED: Network = Network {
    name: "continued",
    genesis: upgrade::previous_genesis,
    segments: &[
        Segment { name: "01-upgrade", script: upgrade::record_continuation },
        Segment { name: "02-restarts", script: restarts::record_after },
    ],
};

pub(crate) static NETWORKS: [&Network; 6] = [&OPEN, &PERMISSIONED, &PRIVATE, &DEADLINES, &UPGRADED, &CONTINUED];

/// The time of all genesis blocks. It is later than all timestamps in the bundled examples.
const START: u64 = 1_900_000_000;

/// The caller of a precompile: an account, or a contract through which the account sends its calls.
#[derive(Clone, Copy)]
pub(crate) struct Actor {
    /// Each byte of the account's private key.
    key: u8,
    pub(crate) contract: Option<Address>,
}

const fn account(key: u8) -> Actor {
    Actor { key, contract: None }
}

impl Actor {
    const fn through(self, contract: Address) -> Self {
        Self { contract: Some(contract), ..self }
    }

    pub(crate) fn signer(self) -> PrivateKeySigner {
        PrivateKeySigner::from_bytes(&B256::repeat_byte(self.key)).unwrap()
    }

    /// Returns the address of the account that signs the transactions.
    pub(crate) fn sender(self) -> Address {
        self.signer().address()
    }

    /// Returns the address that a precompile sees as its caller.
    pub(crate) fn address(self) -> Address {
        self.contract.unwrap_or_else(|| self.sender())
    }

    fn public_key(self) -> Bytes {
        bytes(self.signer().credential().verifying_key().to_encoded_point(true))
    }

    fn sign(self, digest: B256) -> Bytes {
        bytes(self.signer().sign_hash_sync(&digest).unwrap().as_bytes())
    }
}

pub(crate) const VALIDATORS: [Actor; 4] = [account(1), account(2), account(3), account(4)];
const OWNER: Actor = account(10);
const OTHER: Actor = account(11);
pub(crate) const OUTSIDER: Actor = account(12);
const ADMIN: Actor = account(13);
const GATEWAYS: [Actor; 4] = [account(20), account(21), account(22), account(23)];
/// The highest key of a funded account.
const FUNDED_KEY_MAX: u8 = 23;

/// Returns one of eight contracts that call the Things precompile.
const fn consumer(number: u8) -> Actor {
    OWNER.through(Address::repeat_byte(0xc0 + number))
}

/// A contract that calls the Contract Database.
const FETCHER: Actor = OWNER.through(Address::repeat_byte(0xd0));

pub(crate) const STATIC_CALL: u8 = 0xfa;
pub(crate) const DELEGATE_CALL: u8 = 0xf4;

/// Returns the contract that forwards its calldata to a precompile with this instruction.
pub(crate) fn caller_of(precompile: Address, instruction: u8) -> Address {
    precompile | Address::right_padding_from(&[instruction])
}

// The selectors of a consumer's callbacks.
const SUCCEED: [u8; 4] = [1, 0, 0, 1];
const REVERT: [u8; 4] = [2, 0, 0, 2];
const USE_ALL_GAS: [u8; 4] = [3, 0, 0, 3];

/// A fee cap for scheduled calls that is always above the price, in wei per gas.
const MAX_FEE: u128 = 10_000_000_000;
const ETHER: U256 = U256::from_limbs([1_000_000_000_000_000_000, 0, 0, 0]);

/// Returns the code of a contract that forwards calls to a precompile. If Things calls it, it logs its gas and its
/// calldata, and then behaves as the selector demands.
fn consumer_code(precompile: Address) -> Vec<u8> {
    [
        // Jump to the callback if the caller is 0x7101.
        &hex!("33 617101 14 6024 57")[..],
        // Forward the calldata and the value, and return or revert with the output.
        &hex!("365f5f37 5f5f365f34 61"),
        &precompile[18..],
        &hex!("5af1 3d5f5f3e 602057 3d5ffd 5b3d5ff3"),
        // The callback: LOG1(calldata, gas), and a switch on the selector's first byte.
        &hex!("5b 365f5f37 5a365fa1 5f3560f81c 80600214604057 600314604657 00"),
        // REVERT with 300 bytes, and INVALID.
        &hex!("5b61012c5ffd 5bfe"),
    ]
    .concat()
}

/// Returns the code that deploys a contract of up to 255 bytes.
pub(crate) fn init_code(code: &[u8]) -> Vec<u8> {
    let length = u8::try_from(code.len()).unwrap();
    [&[0x60, length, 0x60, 10, 0x5f, 0x39, 0x60, length, 0x5f, 0xf3], code].concat()
}

/// Returns a validator whose consensus key differs from its account's key.
fn validator(actor: Actor, power: u64) -> ValidatorConfig {
    ValidatorConfig { account: actor.address(), public_key: account(actor.key + 100).public_key(), power }
}

/// Completes a genesis with funds and contracts.
fn genesis_file(mut network: NetworkParams) -> String {
    network.timestamp = START;
    network.create2_deployer = true;
    network.funded = (1..=FUNDED_KEY_MAX).map(|key| (account(key).address(), U256::ONE << 140)).collect();
    let mut genesis = ChainSpec::new_network(network);
    let mut contracts = vec![(FETCHER.address(), consumer_code(CONTRACT_DATABASE_ADDRESS))];
    contracts.extend((0..8).map(|number| (consumer(number).address(), consumer_code(THINGS_ADDRESS))));
    for precompile in PRECOMPILE_ADDRESSES {
        contracts.extend(
            [STATIC_CALL, DELEGATE_CALL].map(|call| (caller_of(precompile, call), forwarder(precompile, call))),
        );
    }
    for (address, code) in contracts {
        genesis.alloc.entry(address).or_default().code = Some(code.into());
    }
    serde_json::to_string_pretty(&genesis).unwrap()
}

fn open_genesis() -> String {
    let founder = MemberConfig {
        accounts: vec![VALIDATORS[1].address()],
        nodes: vec![NodeId(word(1))],
        ..MemberConfig::new("founder", VALIDATORS[0].address())
    };
    genesis_file(NetworkParams {
        members: vec![founder],
        gas_limit: 600_000_000,
        transaction_gas_limit: 100_000_000,
        system_gas_share_percent: 5,
        precompiles: PrecompileActivations::all_from_genesis(),
        ..NetworkParams::new(7101, VALIDATORS.map(|actor| validator(actor, 10)).to_vec())
    })
}

/// Lets a multiple of 10 seconds pass without a halt.
fn run(chain: &mut Recorder, seconds: u64) {
    (0..seconds / 10).for_each(|_| chain.wait(10));
}

/// Waits out the longest recovery from an earlier halt, during which no `Silence` trigger fires.
fn finish_recovery(chain: &mut Recorder) {
    run(chain, 600);
}

fn bytes(content: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(content.as_ref())
}

fn filler(length: usize) -> String {
    "x".repeat(length)
}

/// Appends spaces to a document until it has this length.
fn padded(document: &str, length: usize) -> Bytes {
    bytes(format!("{document:length$}"))
}

fn uint(number: usize) -> U256 {
    U256::from(number)
}

fn int(number: i64) -> I256 {
    I256::try_from(number).unwrap()
}

fn word(number: usize) -> B256 {
    uint(number).into()
}

fn addresses(actors: &[Actor]) -> Vec<Address> {
    actors.iter().map(|actor| actor.address()).collect()
}

/// Returns an address without a known key.
fn unused_address(number: usize) -> Address {
    Address::from_word(word(0xee_0000 + number))
}

/// A pseudorandom generator whose output does not depend on a library's version.
pub(crate) struct Random(B256);

impl Random {
    pub(crate) fn new(seed: &str) -> Self {
        Self(keccak256(seed))
    }

    fn below(&mut self, bound: usize) -> usize {
        self.0 = keccak256(self.0);
        (U256::from_be_bytes(self.0.0) % uint(bound)).to()
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Returns copies of a nonempty input that are truncated or extended, or have one byte changed, added or removed.
    fn corrupted(&mut self, input: &[u8], count: usize) -> Vec<Bytes> {
        let damage = |index: usize| {
            let mut copy = input.to_vec();
            let at = self.below(input.len());
            let byte = self.pick(b"\0\xff 0+-.,e\"\\/");
            match index {
                0 => copy.truncate(input.len() - 1),
                1 => copy.push(byte),
                2 => copy.truncate(at),
                _ if index.is_multiple_of(3) => copy[at] ^= 1 << self.below(8),
                _ if index % 3 == 1 => copy.insert(at, byte),
                _ => drop(copy.remove(at)),
            }
            copy.into()
        };
        (0..count).map(damage).collect()
    }
}

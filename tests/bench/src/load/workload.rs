//! The workloads, with their setup, transactions and verification.
use super::{
    LoadError, NodeClient,
    wallet::{Call, SignedTransaction, TransactionParams, Wallet},
};
use alloy_primitives::{Address, B256, Bytes, TxKind, U256, hex, keccak256};
use rayon::prelude::*;

/// The init code of `LoadToken` in `tests/contracts/LoadToken.sol`, without the constructor argument.
const TOKEN_CODE: &str = include_str!("../../../contracts/LoadToken.hex");
/// The init code of `FreshSlots` in the same file.
const FRESH_SLOTS_CODE: &str = include_str!("../../../contracts/FreshSlots.hex");
/// The init code of `tests/contracts/PlainReadings.sol`.
const PLAIN_READINGS_CODE: &str = include_str!("../../../contracts/PlainReadings.hex");
/// `transfer(address,uint256)`
const TRANSFER: [u8; 4] = hex!("a9059cbb");
/// `balanceOf(address)`
const BALANCE_OF: [u8; 4] = hex!("70a08231");
/// `write(uint256)`
const WRITE: [u8; 4] = hex!("2f048afa");
/// `slots(uint256)`
const SLOTS: [u8; 4] = hex!("387dd9e9");
/// `store(uint256,uint256[])`
const STORE: [u8; 4] = hex!("9394a29d");
/// `messages()`
const MESSAGES: [u8; 4] = hex!("d36f147f");
/// The number of messages in one `store` call.
pub const MESSAGES_PER_STORE: u64 = 100;
/// The number of devices whose messages are stored.
const DEVICES: u64 = 3_000;
/// The number of slots that one `write` call fills.
const SLOTS_PER_WRITE: u64 = 4;
/// The number of written slots that verification samples.
const SLOTS_CHECKED: usize = 200;
/// The token balance of each sender, which is enough for any run.
pub(super) const TOKENS: u64 = 1 << 40;

/// A kind of load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Workload {
    /// Transfers of one wei, to as many recipients as there are senders.
    Transfers,
    /// Transfers of one wei, each to an account that does not exist yet.
    NewAccounts,
    /// Calls of a plain contract, each of which stores the messages of 100 devices.
    PlainReadings,
    /// Transfers of one unit of an ERC-20 token, to as many recipients as there are senders.
    Erc20,
    /// Transactions that each write four previously unused storage slots.
    FreshSlots,
    /// Alternating `eth_getBalance` and `eth_call` requests. Read-only.
    Reads,
    /// `debug_traceTransaction` requests with `callTracer` for token transfers. Read-only.
    Traces,
}

impl Workload {
    /// Returns the name used in result tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Transfers => "transfers",
            Self::NewAccounts => "new accounts",
            Self::PlainReadings => "plain readings",
            Self::Erc20 => "ERC-20",
            Self::FreshSlots => "fresh slots",
            Self::Reads => "reads",
            Self::Traces => "traces",
        }
    }

    /// Returns whether the workload sends no transactions in its measured phase.
    pub(crate) fn is_read_only(self) -> bool {
        matches!(self, Self::Reads | Self::Traces)
    }

    /// Returns the gas limit of one transaction.
    pub(crate) fn gas(self) -> u64 {
        match self {
            Self::Transfers | Self::NewAccounts => 21_000,
            Self::PlainReadings => 2_600_000,
            Self::Erc20 | Self::Reads | Self::Traces => 70_000,
            Self::FreshSlots => 130_000,
        }
    }
}

/// A workload that has been set up on a node.
pub(crate) struct PreparedWorkload {
    workload: Workload,
    pub(super) contract: Address,
    recipients: Vec<Address>,
    /// The balance of each recipient before the run.
    before: Vec<U256>,
    /// The amount that each recipient is expected to receive.
    expected: Vec<u64>,
    /// The first slot of each sampled `write` call.
    slots: Vec<U256>,
    /// The hashes of the token transfers made during setup.
    transfers: Vec<B256>,
}

impl PreparedWorkload {
    /// Deploys the workload's contract and distributes tokens to the senders.
    pub(crate) fn new(
        workload: Workload,
        chain: &mut NodeClient,
        owner: &mut Wallet,
        senders: &[Wallet],
        tx_params: &TransactionParams,
    ) -> Result<Self, LoadError> {
        let recipients: Vec<_> = (0..senders.len() as u64).map(recipient).collect();
        let mut transfers = Vec::new();
        let contract = match workload {
            Workload::Transfers | Workload::NewAccounts => Address::ZERO,
            Workload::PlainReadings => chain.deploy(owner, tx_params, bytecode(PLAIN_READINGS_CODE)?)?,
            Workload::Erc20 | Workload::Reads | Workload::Traces => {
                let mut code = bytecode(TOKEN_CODE)?;
                code.extend(U256::from(u128::MAX).to_be_bytes::<32>());
                let token = chain.deploy(owner, tx_params, code)?;
                let grants = senders.iter().map(|sender| transfer(token, sender.address, TOKENS));
                let grants = grants.map(|call| owner.sign(tx_params, call)).collect::<Result<Vec<_>, _>>()?;
                transfers = chain.include(&grants)?.iter().map(|receipt| receipt.transaction_hash).collect();
                token
            }
            Workload::FreshSlots => chain.deploy(owner, tx_params, bytecode(FRESH_SLOTS_CODE)?)?,
        };
        let expected = vec![0; recipients.len()];
        let mut prepared =
            Self { workload, contract, recipients, before: Vec::new(), expected, slots: Vec::new(), transfers };
        prepared.before = prepared.balances(chain)?;
        Ok(prepared)
    }

    /// Signs `count` transactions per sender, in nonce order.
    pub(crate) fn sign(
        &mut self,
        senders: &mut [Wallet],
        count: u64,
        tx_params: &TransactionParams,
    ) -> Result<Vec<Vec<SignedTransaction>>, LoadError> {
        let recipients = self.recipients.len() as u64;
        let target = |sender: u64, round: u64| (sender.wrapping_mul(7).wrapping_add(round) % recipients) as usize;
        for sender in 0..senders.len() as u64 {
            for round in 0..count {
                self.expected[target(sender, round)] += 1;
            }
        }
        let first_slot = |wallet: &Wallet, nonce: u64| {
            U256::from_be_slice(wallet.address.as_slice()) << 64 | U256::from(nonce * SLOTS_PER_WRITE)
        };
        self.slots = senders.iter().map(|wallet| first_slot(wallet, wallet.nonce)).take(SLOTS_CHECKED).collect();
        if self.workload == Workload::NewAccounts {
            // A sender's last transfer stands for its earlier ones.
            self.recipients = senders.iter().map(|wallet| new_account(wallet, wallet.nonce + count - 1)).collect();
            self.before.fill(U256::ZERO);
            self.expected.fill(1);
        }
        let this = &*self;
        let sign_all = |(index, wallet): (usize, &mut Wallet)| {
            let calls = (0..count).map(|round| {
                let call = match this.workload {
                    Workload::FreshSlots => call(this.contract, WRITE, &[first_slot(wallet, wallet.nonce)]),
                    Workload::Transfers => one_wei(this.recipients[target(index as u64, round)]),
                    Workload::NewAccounts => one_wei(new_account(wallet, wallet.nonce)),
                    Workload::PlainReadings => store(this.contract, index as u64 * count + round),
                    Workload::Erc20 | Workload::Reads | Workload::Traces => {
                        transfer(this.contract, this.recipients[target(index as u64, round)], 1)
                    }
                };
                wallet.sign(tx_params, Call { gas: this.workload.gas(), ..call })
            });
            calls.collect()
        };
        senders.par_iter_mut().enumerate().map(sign_all).collect()
    }

    /// Returns the bodies of the batches that contain `count` read requests.
    pub(crate) fn read_batches(&self, count: u64, batch: usize) -> Vec<Vec<u8>> {
        let requests: Vec<_> = (0..count)
            .map(|round| {
                if self.workload == Workload::Traces {
                    let hash = self.transfers[round as usize % self.transfers.len()];
                    let params = serde_json::json!([hash, { "tracer": "callTracer" }]);
                    let method = "debug_traceTransaction";
                    return serde_json::json!({ "jsonrpc": "2.0", "id": round, "method": method, "params": params });
                }
                let address = self.recipients[round as usize % self.recipients.len()];
                let (method, params) = if round % 2 == 0 {
                    ("eth_getBalance", serde_json::json!([address, "latest"]))
                } else {
                    let Call { input, .. } = call(self.contract, BALANCE_OF, &[address.into_word().into()]);
                    ("eth_call", serde_json::json!([{ "to": self.contract, "data": input }, "latest"]))
                };
                serde_json::json!({ "jsonrpc": "2.0", "id": round, "method": method, "params": params })
            })
            .collect();
        requests.chunks(batch).map(|batch| serde_json::json!(batch).to_string().into_bytes()).collect()
    }

    /// Checks that every recipient received the expected amount, or that the contract has stored what was sent.
    pub(crate) fn verify(&self, chain: &mut NodeClient) -> Result<(), LoadError> {
        match self.workload {
            Workload::FreshSlots => self.verify_slots(chain),
            Workload::PlainReadings => self.verify_messages(chain),
            _ => self.verify_balances(chain),
        }
    }

    fn verify_messages(&self, chain: &mut NodeClient) -> Result<(), LoadError> {
        let sent = U256::from(self.expected.iter().sum::<u64>() * MESSAGES_PER_STORE);
        let stored = chain.words(self.contract, &[call(self.contract, MESSAGES, &[]).input])?;
        if stored != [sent] {
            return Err(LoadError::Verification { reason: format!("{stored:?} of {sent} messages were stored") });
        }
        Ok(())
    }

    fn verify_balances(&self, chain: &mut NodeClient) -> Result<(), LoadError> {
        let after = self.balances(chain)?;
        for (index, recipient) in self.recipients.iter().enumerate() {
            let want = self.before[index] + U256::from(self.expected[index]);
            if after[index] != want {
                let reason = format!("balance of {recipient} is {}, expected {want}", after[index]);
                return Err(LoadError::Verification { reason });
            }
        }
        Ok(())
    }

    fn verify_slots(&self, chain: &mut NodeClient) -> Result<(), LoadError> {
        let last = U256::from(SLOTS_PER_WRITE - 1);
        let inputs: Vec<_> = self.slots.iter().map(|first| call(self.contract, SLOTS, &[first + last]).input).collect();
        for (first, value) in self.slots.iter().zip(chain.words(self.contract, &inputs)?) {
            if value != first + last + U256::from(1) {
                let reason = format!("slot {} has the unexpected value {value}", first + last);
                return Err(LoadError::Verification { reason });
            }
        }
        Ok(())
    }

    fn balances(&self, chain: &mut NodeClient) -> Result<Vec<U256>, LoadError> {
        match self.workload {
            Workload::Transfers | Workload::NewAccounts => chain.balances(&self.recipients),
            Workload::Erc20 | Workload::Reads | Workload::Traces => {
                let balance_call =
                    |address: &Address| call(self.contract, BALANCE_OF, &[address.into_word().into()]).input;
                chain.words(self.contract, &self.recipients.iter().map(balance_call).collect::<Vec<_>>())
            }
            Workload::FreshSlots | Workload::PlainReadings => Ok(Vec::new()),
        }
    }
}

/// Returns an address whose private key is unknown.
fn recipient(index: u64) -> Address {
    Address::from_word(keccak256([b"load recipient".as_slice(), &index.to_be_bytes()].concat()))
}

/// Returns the recipient of a sender's transaction with this nonce.
fn new_account(sender: &Wallet, nonce: u64) -> Address {
    Address::from_word(keccak256([sender.address.as_slice(), &nonce.to_be_bytes()].concat()))
}

fn one_wei(to: Address) -> Call {
    Call { to: TxKind::Call(to), value: U256::from(1), gas: 0, input: Bytes::new() }
}

/// Returns the `store` call with a number. No two messages of a run have the same word, so each one changes its slot.
fn store(contract: Address, number: u64) -> Call {
    let first = number * MESSAGES_PER_STORE;
    let head = [first % DEVICES, 64, MESSAGES_PER_STORE];
    let words = head.into_iter().chain(first + 1..=first + MESSAGES_PER_STORE);
    call(contract, STORE, &words.map(U256::from).collect::<Vec<_>>())
}

fn transfer(token: Address, to: Address, value: u64) -> Call {
    call(token, TRANSFER, &[to.into_word().into(), U256::from(value)])
}

fn call(contract: Address, selector: [u8; 4], words: &[U256]) -> Call {
    let mut input = selector.to_vec();
    for word in words {
        input.extend(word.to_be_bytes::<32>());
    }
    Call { to: TxKind::Call(contract), value: U256::ZERO, gas: 70_000, input: input.into() }
}

fn bytecode(text: &str) -> Result<Vec<u8>, LoadError> {
    hex::decode(text.trim()).map_err(|error| LoadError::Verification { reason: format!("embedded bytecode: {error}") })
}

//! [`Ledger`]: a chain as an outbox sees it: nonces, prices, receipts.
use alloy_consensus::{Transaction, TxEnvelope, transaction::SignerRecoverable};
use alloy_eips::Decodable2718;
use alloy_primitives::{Address, B256, Bytes, Log};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_client::{
    Call, ClientError, Fees, ProofError, ProvedReceipt,
    contracts::{IThings, addresses::THINGS_ADDRESS, limits::TRANSACTION_GAS_MAX},
    outbox::{Head, Link},
};
use std::collections::{BTreeMap, BTreeSet};

pub struct Ledger {
    /// Numbers of calls and messages, in the order in which they counted.
    pub arrived: Vec<u64>,
    pub base_fee: u128,
    /// Every other call fails: half of them before they did anything, half after.
    pub drops: bool,
    /// Messages that are refused, with their codes.
    pub refuses: BTreeMap<u64, u16>,
    /// A call that fails, and the code of the error with which its gas is refused.
    pub fails: Option<(u64, i32)>,
    /// Gas that a transaction of messages takes. One million are estimated.
    pub gas_needed: u64,
    /// Messages of which no transaction can carry more.
    pub batch_max: usize,
    pub nonces: BTreeMap<Address, u64>,
    pub pool: BTreeMap<(Address, u64), TxEnvelope>,
    pub receipts: BTreeMap<B256, ProvedReceipt>,
    pub calls: u64,
    pub head: Head,
    /// Receipts of older blocks are gone.
    pub first_block: u64,
    /// Receipts are there, but from blocks that are too old to be proved.
    pub is_unproved: bool,
    /// Seconds of the device's clock.
    pub now: u64,
    /// Hashes of all that was submitted.
    pub submitted: BTreeSet<B256>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self {
            arrived: Vec::new(),
            base_fee: 1_000,
            drops: false,
            refuses: BTreeMap::new(),
            fails: None,
            gas_needed: 0,
            batch_max: usize::MAX,
            nonces: BTreeMap::new(),
            pool: BTreeMap::new(),
            receipts: BTreeMap::new(),
            calls: 0,
            head: Head { number: 5, timestamp: 500 },
            first_block: 0,
            is_unproved: false,
            now: 1_000_000,
            submitted: BTreeSet::new(),
        }
    }
}

/// What a call says, if it is one of the test's.
fn number(input: &Bytes) -> Option<u64> {
    Some(u64::from_be_bytes(input[..].try_into().ok()?))
}

fn refused(code: i32, message: &str) -> ClientError {
    ClientError::Refused { method: "any", code, message: message.into(), data: Bytes::new() }
}

fn lost() -> ClientError {
    ClientError::Node { method: "any", reason: "the link is gone".into() }
}

impl Ledger {
    /// Executes what waits in the pool.
    pub fn make_block(&mut self) {
        self.head = Head { number: self.head.number + 1, timestamp: self.head.timestamp + 1 };
        let is_next = |ledger: &Self, place: &(Address, u64)| ledger.next(place.0) == place.1;
        while let Some(place) = self.pool.keys().find(|place| is_next(self, place)).copied() {
            if self.pool[&place].max_fee_per_gas() < self.base_fee {
                return;
            }
            let Some(transaction) = self.pool.remove(&place) else { return };
            self.nonces.insert(place.0, place.1 + 1);
            let (hash, input) = (*transaction.tx_hash(), transaction.input().clone());
            let is_batch = IThings::publishBatchCall::abi_decode(&input).is_ok();
            let fails = match self.fails {
                _ if is_batch => transaction.gas_limit() < self.gas_needed,
                Some((call, _)) => number(&input) == Some(call),
                None => false,
            };
            let receipt = match fails {
                true => ProvedReceipt { succeeded: false, logs: Vec::new() },
                false => ProvedReceipt { succeeded: true, logs: self.execute(&input) },
            };
            self.receipts.insert(hash, receipt);
        }
    }

    /// The next nonce of an account.
    pub fn next(&self, account: Address) -> u64 {
        self.nonces.get(&account).copied().unwrap_or_default()
    }

    /// The node keeps no blocks up to now any more.
    pub fn forget(&mut self) {
        self.receipts.clear();
        self.first_block = self.head.number + 1;
    }

    fn execute(&mut self, input: &Bytes) -> Vec<Log> {
        let Ok(batch) = IThings::publishBatchCall::abi_decode(input) else {
            self.arrived.extend(number(input));
            return Vec::new();
        };
        assert!(batch.messages.len() <= self.batch_max);
        let mut logs = Vec::new();
        for message in batch.messages {
            let code = if let Some(code) = self.refuses.get(&message.sequence) {
                *code
            } else if self.arrived.contains(&message.sequence) {
                2
            } else {
                self.arrived.push(message.sequence);
                continue;
            };
            let event = IThings::Skipped { thing: message.thing, sequence: message.sequence, code };
            logs.push(Log { address: THINGS_ADDRESS, data: event.encode_log_data() });
        }
        logs
    }

    /// Somebody else sends a transaction of the same account.
    pub fn use_nonce(&mut self, account: Address) {
        self.pool.clear();
        self.nonces.insert(account, self.next(account) + 1);
    }

    /// Whether this call is lost before it does anything, or its answer on the way back.
    fn fate(&mut self) -> (bool, bool) {
        self.calls += 1;
        // Multiples alone would never let three calls in a row through.
        let mixed = self.calls.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let fate = (mixed ^ mixed >> 32).wrapping_mul(0xd6e8_feb8_6659_fd93) >> 62;
        (self.drops && fate == 0, self.drops && fate == 1)
    }

    fn answer<T>(&mut self, body: impl FnOnce(&mut Self) -> Result<T, ClientError>) -> Result<T, ClientError> {
        let (before, after) = self.fate();
        if before {
            return Err(lost());
        }
        let answer = body(self);
        if after { Err(lost()) } else { answer }
    }
}

impl Link for Ledger {
    async fn nonce(&mut self, account: Address) -> Result<u64, ClientError> {
        self.answer(|ledger| Ok(ledger.next(account)))
    }

    fn head(&self) -> Head {
        self.head
    }

    fn fees(&self) -> Fees {
        Fees { max_fee_per_gas: self.base_fee * 2, max_priority_fee_per_gas: 0 }
    }

    async fn gas(&mut self, _: Address, call: &Call) -> Result<u64, ClientError> {
        self.answer(|ledger| match IThings::publishBatchCall::abi_decode(&call.input) {
            Ok(batch) if batch.messages.len() > ledger.batch_max => {
                Err(refused(-32000, "gas required exceeds allowance"))
            }
            Ok(_) => Ok(1_000_000),
            Err(_) => match ledger.fails {
                Some((call_number, code)) if number(&call.input) == Some(call_number) => Err(refused(code, "it fails")),
                _ => Ok(1_000_000),
            },
        })
    }

    async fn submit(&mut self, raw: &Bytes) -> Result<(), ClientError> {
        self.answer(|ledger| {
            let transaction = TxEnvelope::decode_2718(&mut &raw[..]).unwrap();
            ledger.submitted.insert(*transaction.tx_hash());
            let place = (transaction.recover_signer().unwrap(), transaction.nonce());
            if place.1 < ledger.next(place.0) {
                return Err(refused(-32000, "nonce too low"));
            }
            if raw.len() > 128 << 10 {
                return Err(refused(-32000, "oversized data"));
            }
            if transaction.gas_limit() > TRANSACTION_GAS_MAX {
                return Err(refused(-32000, "transaction gas limit too high"));
            }
            if !transaction.value().is_zero() {
                return Err(refused(-32000, "insufficient funds for gas * price + value"));
            }
            // As Pervade's pool has it: fee and tip are both higher.
            let is_underpriced = ledger.pool.get(&place).is_some_and(|old| {
                old.tx_hash() != transaction.tx_hash()
                    && (transaction.max_fee_per_gas() <= old.max_fee_per_gas()
                        || transaction.max_priority_fee_per_gas() <= old.max_priority_fee_per_gas())
            });
            if is_underpriced {
                return Err(refused(-32000, "replacement transaction underpriced"));
            }
            ledger.pool.insert(place, transaction);
            Ok(())
        })
    }

    async fn outcome(&mut self, transaction: B256) -> Result<Option<ProvedReceipt>, ClientError> {
        self.answer(|ledger| match ledger.receipts.get(&transaction) {
            Some(_) if ledger.is_unproved => Err(ProofError::Ancestor { number: 1 }.into()),
            receipt => Ok(receipt.cloned()),
        })
    }

    async fn first_block(&mut self) -> Result<u64, ClientError> {
        self.answer(|ledger| Ok(ledger.first_block))
    }

    fn now(&self) -> u64 {
        self.now
    }
}

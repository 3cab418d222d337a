//! A mock chain with the nonces, fees and receipts that an outbox needs.
use alloy_consensus::{Transaction, TxEnvelope, transaction::SignerRecoverable};
use alloy_eips::Decodable2718;
use alloy_primitives::{Address, B256, Bytes, Log};
use alloy_sol_types::{SolCall, SolEvent};
use pervade_client::{
    Call, ClientError, Fees, ProofError, ProvedReceipt,
    contracts::{IThings, addresses::THINGS_ADDRESS, limits::TRANSACTION_GAS_MAX},
    outbox::{ChainHead, OutboxBackend},
};
use std::collections::{BTreeMap, BTreeSet};

pub struct MockChain {
    /// The numbers of the calls and messages that took effect, in order.
    pub arrived: Vec<u64>,
    pub base_fee: u128,
    /// Whether half of all requests fail, some before and some after they take effect.
    pub drops: bool,
    /// The rejection codes of messages, by sequence number.
    pub rejects: BTreeMap<u64, u16>,
    /// The number of a call that fails, and the error code of its gas estimate.
    pub fails: Option<(u64, i32)>,
    /// The gas that a batch of messages needs. The estimate is always one million.
    pub gas_needed: u64,
    /// The maximum number of messages that fit in one transaction.
    pub batch_max: usize,
    pub nonces: BTreeMap<Address, u64>,
    pub pool: BTreeMap<(Address, u64), TxEnvelope>,
    pub receipts: BTreeMap<B256, ProvedReceipt>,
    pub calls: u64,
    pub head: ChainHead,
    /// The oldest block whose receipts are available.
    pub first_block: u64,
    /// Whether the receipts are in blocks that are too old to verify.
    pub is_unproved: bool,
    /// The device's clock, in seconds.
    pub now: u64,
    /// The hashes of all submitted transactions.
    pub submitted: BTreeSet<B256>,
}

impl Default for MockChain {
    fn default() -> Self {
        Self {
            arrived: Vec::new(),
            base_fee: 1_000,
            drops: false,
            rejects: BTreeMap::new(),
            fails: None,
            gas_needed: 0,
            batch_max: usize::MAX,
            nonces: BTreeMap::new(),
            pool: BTreeMap::new(),
            receipts: BTreeMap::new(),
            calls: 0,
            head: ChainHead { number: 5, timestamp: 500 },
            first_block: 0,
            is_unproved: false,
            now: 1_000_000,
            submitted: BTreeSet::new(),
        }
    }
}

/// Returns the number in the input of a test call.
fn number(input: &Bytes) -> Option<u64> {
    Some(u64::from_be_bytes(input[..].try_into().ok()?))
}

fn rpc_error(code: i32, message: &str) -> ClientError {
    ClientError::Rpc { method: "any", code, message: message.into(), data: Bytes::new() }
}

fn connection_lost() -> ClientError {
    ClientError::Transport { method: "any", reason: "connection lost".into() }
}

impl MockChain {
    /// Executes the transactions in the pool.
    pub fn make_block(&mut self) {
        self.head = ChainHead { number: self.head.number + 1, timestamp: self.head.timestamp + 1 };
        let is_next = |chain: &Self, key: &(Address, u64)| chain.next(key.0) == key.1;
        while let Some(key) = self.pool.keys().find(|key| is_next(self, key)).copied() {
            if self.pool[&key].max_fee_per_gas() < self.base_fee {
                return;
            }
            let Some(transaction) = self.pool.remove(&key) else { return };
            self.nonces.insert(key.0, key.1 + 1);
            let hash = *transaction.tx_hash();
            let input = transaction.input().clone();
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

    /// Returns the next nonce of an account.
    pub fn next(&self, account: Address) -> u64 {
        self.nonces.get(&account).copied().unwrap_or_default()
    }

    /// Prunes all blocks up to the head.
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
        for (message, index) in batch.messages.into_iter().zip(0..) {
            let code = if let Some(code) = self.rejects.get(&message.sequence) {
                *code
            } else if self.arrived.contains(&message.sequence) {
                2
            } else {
                self.arrived.push(message.sequence);
                continue;
            };
            let event = IThings::MessageRejected {
                thing: message.thing,
                sequence: message.sequence,
                index,
                code,
                ..Default::default()
            };
            logs.push(Log { address: THINGS_ADDRESS, data: event.encode_log_data() });
        }
        logs
    }

    /// Simulates another sender using the account's next nonce.
    pub fn use_nonce(&mut self, account: Address) {
        self.pool.clear();
        self.nonces.insert(account, self.next(account) + 1);
    }

    /// Decides whether this request is lost, and whether its response is lost.
    fn packet_loss(&mut self) -> (bool, bool) {
        self.calls += 1;
        // Use a hash, because a fixed pattern would never let three consecutive requests succeed.
        let mixed = self.calls.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let packet_loss = (mixed ^ mixed >> 32).wrapping_mul(0xd6e8_feb8_6659_fd93) >> 62;
        (self.drops && packet_loss == 0, self.drops && packet_loss == 1)
    }

    fn respond<T>(&mut self, body: impl FnOnce(&mut Self) -> Result<T, ClientError>) -> Result<T, ClientError> {
        let (before, after) = self.packet_loss();
        if before {
            return Err(connection_lost());
        }
        let respond = body(self);
        if after { Err(connection_lost()) } else { respond }
    }
}

impl OutboxBackend for MockChain {
    async fn nonce(&mut self, account: Address) -> Result<u64, ClientError> {
        self.respond(|chain| Ok(chain.next(account)))
    }

    fn head(&self) -> ChainHead {
        self.head
    }

    fn fees(&self) -> Fees {
        Fees { max_fee_per_gas: self.base_fee * 2, max_priority_fee_per_gas: 0 }
    }

    async fn gas(&mut self, _: Address, call: &Call) -> Result<u64, ClientError> {
        self.respond(|chain| match IThings::publishBatchCall::abi_decode(&call.input) {
            Ok(batch) if batch.messages.len() > chain.batch_max => {
                Err(rpc_error(-32000, "gas required exceeds allowance"))
            }
            Ok(_) => Ok(1_000_000),
            Err(_) => match chain.fails {
                Some((call_number, code)) if number(&call.input) == Some(call_number) => {
                    Err(rpc_error(code, "execution failed"))
                }
                _ => Ok(1_000_000),
            },
        })
    }

    async fn submit(&mut self, raw: &Bytes) -> Result<(), ClientError> {
        self.respond(|chain| {
            let transaction = TxEnvelope::decode_2718(&mut &raw[..]).unwrap();
            chain.submitted.insert(*transaction.tx_hash());
            let key = (transaction.recover_signer().unwrap(), transaction.nonce());
            if key.1 < chain.next(key.0) {
                return Err(rpc_error(-32000, "nonce too low"));
            }
            if raw.len() > 128 << 10 {
                return Err(rpc_error(-32000, "oversized data"));
            }
            if transaction.gas_limit() > TRANSACTION_GAS_MAX {
                return Err(rpc_error(-32000, "transaction gas limit too high"));
            }
            if !transaction.value().is_zero() {
                return Err(rpc_error(-32000, "insufficient funds for gas * price + value"));
            }
            // Like Pervade's pool, require both a higher fee and a higher tip.
            let is_underpriced = chain.pool.get(&key).is_some_and(|old| {
                old.tx_hash() != transaction.tx_hash()
                    && (transaction.max_fee_per_gas() <= old.max_fee_per_gas()
                        || transaction.max_priority_fee_per_gas() <= old.max_priority_fee_per_gas())
            });
            if is_underpriced {
                return Err(rpc_error(-32000, "replacement transaction underpriced"));
            }
            chain.pool.insert(key, transaction);
            Ok(())
        })
    }

    async fn outcome(&mut self, transaction: B256) -> Result<Option<ProvedReceipt>, ClientError> {
        self.respond(|chain| match chain.receipts.get(&transaction) {
            Some(_) if chain.is_unproved => Err(ProofError::Ancestor { number: 1 }.into()),
            receipt => Ok(receipt.cloned()),
        })
    }

    async fn first_block(&mut self) -> Result<u64, ClientError> {
        self.respond(|chain| Ok(chain.first_block))
    }

    fn now(&self) -> u64 {
        self.now
    }
}

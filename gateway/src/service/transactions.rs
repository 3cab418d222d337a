//! Sends the gateway's transactions and tracks their nonces.
//!
//! Nothing is stored on disk. The node's transaction pool is durable, so it reports which nonces are in use after a
//! restart. A stuck transaction is resubmitted and eventually replaced with a higher fee, even if an earlier process
//! sent it.
use super::{
    chain::{Chain, ChainHead},
    limits::{IN_FLIGHT_MAX, REPLACE_AFTER, RESUBMIT_AFTER},
};
use crate::GatewayError;
use alloy_primitives::{Address, B256, Bytes, TxKind, U256};
use alloy_signer_local::PrivateKeySigner;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_client::{Account, Fees, KeyError, PricingPolicy, Secp256k1Key, SignedTransaction};
use std::{collections::BTreeMap, time::Instant};

/// The gas of a plain transfer, which is used to fill a stuck nonce.
const TRANSFER_GAS: u64 = 21_000;
/// The maximum gas of a transaction (EIP-7825).
pub(crate) const GAS_MAX: u64 = pervade_contracts::limits::TRANSACTION_GAS_MAX;
/// The fee and gas margins. The base fee may quadruple before a transaction is included, and state changes may make the
/// call more expensive than its estimate.
const PRICING: PricingPolicy = PricingPolicy { base_fee_multiplier: 4, gas_margin_divisor: 4, gas_margin: 60_000 };

/// A contract call to send as a transaction.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) to: Address,
    pub(crate) input: Bytes,
    /// The gas limit. If it is `None`, the node estimates the gas, which also checks that the call would succeed.
    pub(crate) gas: Option<u64>,
}

impl Call {
    /// Creates a call to the Things precompile.
    pub(crate) fn things(input: Bytes, gas: Option<u64>) -> Self {
        Self { to: THINGS_ADDRESS, input, gas }
    }
}

/// Returns the gas limit for an estimate: 25% more, plus a fixed margin.
pub(crate) fn gas_limit(estimate: u64) -> u64 {
    PRICING.gas_limit(estimate)
}

/// A transaction that has not been included yet.
#[derive(Debug)]
struct PendingTransaction<P> {
    purpose: Option<P>,
    call: pervade_client::Call,
    fees: Fees,
    signed: SignedTransaction,
    first_sent: Instant,
    last_sent: Instant,
}

/// The transaction sender for the gateway's account. Each transaction is tagged with a purpose `P`.
#[derive(Debug)]
pub(crate) struct Transactions<P> {
    account: Account<Secp256k1Key>,
    next: u64,
    included: u64,
    in_flight: BTreeMap<u64, PendingTransaction<P>>,
    stuck_since: Option<Instant>,
}

impl<P> Transactions<P> {
    /// Creates a sender that continues after the account's included and pooled transactions.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails.
    pub(crate) async fn open(chain: &Chain, head: &ChainHead, key: PrivateKeySigner) -> Result<Self, GatewayError> {
        let included = chain.nonce_at(key.address(), head.number).await?;
        let next = chain.nonce_pending(key.address()).await?.max(included);
        let account =
            Secp256k1Key::new(&key.to_bytes()).and_then(|key| Account::new(key, chain.id)).map_err(signing_error)?;
        Ok(Self { account, next, included, in_flight: BTreeMap::new(), stuck_since: None })
    }

    /// Returns the account's address.
    pub(crate) fn account(&self) -> Address {
        self.account.address()
    }

    /// Returns the number of pending transactions, including those of an earlier process.
    pub(crate) fn waiting(&self) -> u64 {
        self.next.saturating_sub(self.included)
    }

    /// Returns whether `hash` is a transaction of this process that is still tracked as pending.
    pub(crate) fn is_own(&self, hash: B256) -> bool {
        self.in_flight.values().any(|sent| sent.signed.hash == hash)
    }

    /// Returns the purpose of a pending transaction of this process.
    pub(crate) fn purpose(&self, hash: B256) -> Option<&P> {
        self.in_flight.values().find(|sent| sent.signed.hash == hash)?.purpose.as_ref()
    }

    /// Returns the gas limit of a pending transaction of this process.
    pub(crate) fn gas_limit_of(&self, hash: B256) -> Option<u64> {
        self.in_flight.values().find(|sent| sent.signed.hash == hash).map(|sent| sent.call.gas_limit)
    }

    /// Returns whether another transaction may be sent.
    pub(crate) fn has_capacity(&self) -> bool {
        self.waiting() < u64::try_from(IN_FLIGHT_MAX).unwrap_or(u64::MAX)
    }

    /// Counts the pending transactions of this process whose purpose satisfies `predicate`.
    pub(crate) fn count(&self, predicate: impl Fn(&P) -> bool) -> usize {
        self.in_flight.values().filter(|sent| sent.purpose.as_ref().is_some_and(&predicate)).count()
    }

    /// Sends a call and returns the transaction hash.
    ///
    /// # Errors
    /// Returns an error if gas estimation fails because the call would revert, if the account has insufficient funds,
    /// or if a call to the node fails.
    pub(crate) async fn send(
        &mut self,
        chain: &Chain,
        head: &ChainHead,
        Call { to, input, gas }: Call,
        purpose: P,
    ) -> Result<B256, GatewayError> {
        let gas = match gas {
            Some(gas) => gas,
            None => gas_limit(chain.estimate_gas(self.account(), to, &input).await?),
        };
        let call = pervade_client::Call { to: TxKind::Call(to), value: U256::ZERO, input, gas_limit: gas.min(GAS_MAX) };
        let fees = PRICING.fees(base_fee(head), chain.tip().await?);
        let mut nonce = self.next;
        let mut signed = self.account.sign(&call, nonce, fees).map_err(signing_error)?;
        match chain.send(&signed.raw).await {
            Ok(_) => {}
            Err(error) if is_already_known(&error) => {}
            // Another sender is using the account, or the pool lost transactions. Resynchronize the nonce with the
            // node.
            Err(error) if is_nonce_conflict(&error) => {
                nonce = chain.nonce_pending(self.account()).await?;
                signed = self.account.sign(&call, nonce, fees).map_err(signing_error)?;
                chain.send(&signed.raw).await?;
            }
            Err(error) => return Err(error),
        }
        let now = Instant::now();
        let hash = signed.hash;
        self.next = nonce.saturating_add(1);
        self.in_flight.insert(
            nonce,
            PendingTransaction { purpose: Some(purpose), call, fees, signed, first_sent: now, last_sent: now },
        );
        Ok(hash)
    }

    /// Returns the purposes of newly included transactions and resubmits a stuck one.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails.
    pub(crate) async fn advance(&mut self, chain: &Chain, head: &ChainHead) -> Result<Vec<P>, GatewayError> {
        if self.waiting() == 0 {
            return Ok(Vec::new());
        }
        let before = self.included;
        // Use the block whose logs were processed. A later block could include transactions whose logs have not been
        // seen.
        self.included = chain.nonce_at(self.account(), head.number).await?;
        self.next = self.next.max(self.included);
        let waiting = self.in_flight.split_off(&self.included);
        let done = std::mem::replace(&mut self.in_flight, waiting);
        if self.included > before || self.waiting() == 0 {
            self.stuck_since = None;
        }
        self.resubmit_oldest(chain, head).await?;
        Ok(done.into_values().filter_map(|sent| sent.purpose).collect())
    }

    /// Resubmits the oldest pending transaction, which blocks all later ones, and eventually replaces it.
    async fn resubmit_oldest(&mut self, chain: &Chain, head: &ChainHead) -> Result<(), GatewayError> {
        if self.waiting() == 0 {
            return Ok(());
        }
        let now = Instant::now();
        let first = self.included;
        let since = *self.stuck_since.get_or_insert(now);
        let is_stuck = now.saturating_duration_since(since) >= REPLACE_AFTER;
        if !self.in_flight.contains_key(&first) && is_stuck {
            // An earlier process sent this nonce, and the transaction is underpriced or lost. Replace it with a
            // transfer. Its work is rediscovered from the chain.
            let to = TxKind::Call(self.account());
            let sent = PendingTransaction {
                purpose: None,
                call: pervade_client::Call { to, value: U256::ZERO, input: Bytes::new(), gas_limit: TRANSFER_GAS },
                fees: Fees { max_fee_per_gas: 0, max_priority_fee_per_gas: 0 },
                signed: SignedTransaction { hash: B256::ZERO, raw: Bytes::new() },
                first_sent: since,
                last_sent: since,
            };
            self.in_flight.insert(first, sent);
        }
        let Some(sent) = self.in_flight.get_mut(&first) else { return Ok(()) };
        if now.saturating_duration_since(sent.last_sent) < RESUBMIT_AFTER {
            return Ok(());
        }
        sent.last_sent = now;
        if now.saturating_duration_since(sent.first_sent) >= REPLACE_AFTER {
            sent.first_sent = now;
            sent.fees = PRICING.replacement_fees(sent.fees, base_fee(head), chain.tip().await?);
            sent.signed = self.account.sign(&sent.call, first, sent.fees).map_err(signing_error)?;
        }
        match chain.send(&sent.signed.raw).await {
            Ok(_) => Ok(()),
            // The transaction is already pooled, included or replaced. The next iteration finds out which.
            Err(error @ GatewayError::Rpc { .. }) => {
                tracing::debug!(nonce = first, %error, "node rejected a resubmitted transaction");
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

fn base_fee(head: &ChainHead) -> u128 {
    head.base_fee_per_gas.unwrap_or_default().saturating_to()
}

fn signing_error(error: KeyError) -> GatewayError {
    GatewayError::Node { method: "sign", reason: error.to_string() }
}

fn is_already_known(error: &GatewayError) -> bool {
    matches!(error, GatewayError::Rpc { message, .. } if message.starts_with("already known"))
}

fn is_nonce_conflict(error: &GatewayError) -> bool {
    matches!(error, GatewayError::Rpc { message, .. }
        if message.starts_with("nonce too low") || message.contains("replacement transaction underpriced"))
}

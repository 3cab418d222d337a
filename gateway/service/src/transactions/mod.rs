//! Sends the gateway's transactions and tracks their nonces.
//!
//! Nothing is stored on disk. The node's transaction pool is durable, so it reports which nonces are in use after a
//! restart. A stuck transaction is resubmitted and eventually replaced with a higher fee, even if an earlier process
//! sent it. If that fee is out of reach for its gas limit, it is canceled, so that its work can be done in smaller parts.
//!
//! Once the node has accepted a transaction, the next ones are sent without waiting for its replies. After a rejection,
//! the sender waits for each reply again, so that its callers learn the reason.
use super::{
    chain::{Chain, ChainHead},
    fees::{PRICING, Prices},
    limits::{IN_FLIGHT_MAX, REPLACE_AFTER, REPLACE_AFTER_BLOCKS, RESUBMIT_AFTER},
    link::PendingReply,
    publisher::Hold,
    status::count_report,
};
use crate::{GatewayError, config::FeeSettings};
use alloy_primitives::{Address, B256, Bytes, TxKind, U256};
use alloy_signer_local::PrivateKeySigner;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_client::{Account, Fees, KeyError, Secp256k1Key, SignedTransaction};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Instant,
};

/// The gas of a plain transfer, which is used to fill a stuck nonce.
const TRANSFER_GAS: u64 = 21_000;
/// The number of times that a transaction is corrected: for its nonce, the node's minimum tip and its fee cap.
const CORRECTIONS_MAX: u8 = 3;
/// The maximum gas of a transaction (EIP-7825).
pub(crate) const GAS_MAX: u64 = pervade_contracts::limits::TRANSACTION_GAS_MAX;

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
    last_sent: Instant,
}

/// The time and the block since which no transaction has been included or replaced.
#[derive(Debug, Clone, Copy)]
struct Stall {
    since: Instant,
    block: u64,
}

/// The hashes of a transaction and of the one that has taken its nonce.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replacement {
    pub(crate) replaced: B256,
    pub(crate) replacement: B256,
}

/// A transaction that the node has rejected after [`Transactions::send`] had returned.
#[derive(Debug)]
pub(crate) struct Rejected<P> {
    pub(crate) hash: B256,
    pub(crate) purpose: Option<P>,
}

/// The transaction sender for the gateway's account. Each transaction is tagged with a purpose `P`.
#[derive(Debug)]
pub(crate) struct Transactions<P> {
    account: Account<Secp256k1Key>,
    next: u64,
    included: u64,
    in_flight: BTreeMap<u64, PendingTransaction<P>>,
    stall: Option<Stall>,
    prices: Prices,
    /// The account's balance in wei, if it is known.
    balance: Option<u128>,
    replacements: Vec<Replacement>,
    /// Whether the node has accepted the last transaction to which it has replied.
    is_pipelining: bool,
    /// The outstanding replies with the nonces of their transactions, oldest first.
    replies: VecDeque<(u64, PendingReply)>,
    rejected: Vec<Rejected<P>>,
}

impl<P> Transactions<P> {
    /// Creates a sender that continues after the account's included and pooled transactions.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails.
    pub(crate) async fn open(
        chain: &Chain,
        head: &ChainHead,
        key: PrivateKeySigner,
        fees: FeeSettings,
    ) -> Result<Self, GatewayError> {
        let included = chain.nonce_at(key.address(), head.number).await?;
        let next = chain.nonce_pending(key.address()).await?.max(included);
        let account = Secp256k1Key::new(&key.to_bytes())
            .and_then(|key| Account::new(key, chain.domain.chain_id))
            .map_err(signing_error)?;
        Ok(Self {
            account,
            next,
            included,
            in_flight: BTreeMap::new(),
            stall: None,
            prices: Prices::new(fees),
            balance: None,
            replacements: Vec::new(),
            is_pipelining: false,
            replies: VecDeque::new(),
            rejected: Vec::new(),
        })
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
        self.capacity() > 0
    }

    /// Returns the number of transactions that may be sent.
    pub(crate) fn capacity(&self) -> usize {
        IN_FLIGHT_MAX.saturating_sub(usize::try_from(self.waiting()).unwrap_or(usize::MAX))
    }

    /// Returns the nonce of the next transaction.
    pub(crate) fn next_nonce(&self) -> u64 {
        self.next
    }

    /// Returns whether all transactions before a nonce have been included.
    pub(crate) fn has_reached(&self, nonce: u64) -> bool {
        self.included >= nonce || self.waiting() == 0
    }

    pub(crate) fn set_balance(&mut self, balance: U256) {
        self.balance = Some(balance.saturating_to());
    }

    /// Returns the balance that the pending transactions, except for the one with the nonce `except`, cannot use.
    fn funds(&self, except: u64) -> u128 {
        let others = self.in_flight.iter().filter(|(nonce, _)| **nonce != except);
        let costs = others.map(|(_, sent)| sent.fees.max_fee_per_gas.saturating_mul(sent.call.gas_limit.into()));
        self.balance.map_or(u128::MAX, |balance| costs.fold(balance, u128::saturating_sub))
    }

    /// Returns the highest gas limit that the next transaction can have under the fee caps and the balance.
    pub(crate) fn gas_max(&self, head: &ChainHead) -> u64 {
        self.prices.gas_max(base_fee(head), self.funds(self.next))
    }

    /// Returns the reason why [`Self::gas_max`] is reduced or a pending transaction is priced out, if there is one.
    pub(crate) fn constraint(&self, head: &ChainHead) -> Option<Hold> {
        let base_fee = base_fee(head);
        let is_priced_out = self.in_flight.values().any(|sent| sent.fees.max_fee_per_gas < base_fee);
        let constraint = self.prices.constraint(base_fee, self.funds(self.next), self.account());
        constraint.or_else(|| is_priced_out.then(|| Prices::priced_out(base_fee)))
    }

    /// Returns the replacements that were made since the last call.
    pub(crate) fn take_replacements(&mut self) -> Vec<Replacement> {
        std::mem::take(&mut self.replacements)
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
        // The node would reject a transaction beyond the funds or its fee cap.
        self.is_pipelining &= call.gas_limit <= self.gas_max(head);
        self.collect_replies(chain).await?;
        let mut nonce = self.next;
        let mut corrections = 0..CORRECTIONS_MAX;
        loop {
            let fees = self.prices.offer(base_fee(head), call.gas_limit, self.funds(nonce))?;
            let signed = self.account.sign(&call, nonce, fees).map_err(signing_error)?;
            let sent = match chain.link().filter(|_| self.is_pipelining) {
                Some(link) => {
                    link.pipeline(nonce, &signed.raw).await.map(|reply| self.replies.push_back((nonce, reply)))
                }
                None => chain.send(&signed.raw).await.map(drop),
            };
            match sent {
                Ok(()) => self.is_pipelining = true,
                Err(error) if is_already_known(&error) => {}
                // Another sender is using the account, or the pool lost transactions. Resynchronize the nonce with the
                // node.
                Err(error) if is_nonce_conflict(&error) && corrections.next().is_some() => {
                    nonce = chain.nonce_pending(self.account()).await?;
                    continue;
                }
                Err(error) if self.prices.learn(&error) && corrections.next().is_some() => continue,
                Err(error) => return Err(error),
            }
            let hash = signed.hash;
            self.next = nonce.saturating_add(1);
            let sent = PendingTransaction { purpose: Some(purpose), call, fees, signed, last_sent: Instant::now() };
            self.in_flight.insert(nonce, sent);
            return Ok(hash);
        }
    }

    /// Processes the replies that have arrived. If pipelining has stopped, it waits for all of them.
    async fn collect_replies(&mut self, chain: &Chain) -> Result<(), GatewayError> {
        let known = self.rejected.len();
        while let Some((nonce, reply)) =
            self.replies.pop_front_if(|(_, reply)| !self.is_pipelining || reply.has_arrived())
        {
            match reply.wait().await {
                Ok(_) => {}
                Err(error) if is_already_known(&error) => {}
                Err(error @ GatewayError::Rpc { .. }) => {
                    tracing::info!(nonce, %error, "node rejected a transaction");
                    count_report("rejected");
                    self.is_pipelining = false;
                    self.prices.learn(&error);
                    let sent = self.in_flight.remove(&nonce);
                    self.rejected.extend(sent.map(|sent| Rejected { hash: sent.signed.hash, purpose: sent.purpose }));
                }
                Err(error) => return Err(error),
            }
        }
        if self.rejected.len() > known {
            self.next = chain.nonce_pending(self.account()).await?.max(self.included);
            // The pool has lost any others from that nonce on.
            let lost = self.in_flight.split_off(&self.next).into_values();
            self.rejected.extend(lost.map(|sent| Rejected { hash: sent.signed.hash, purpose: sent.purpose }));
        }
        Ok(())
    }

    /// Returns the pipelined transactions that the node has rejected since the last call.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails.
    pub(crate) async fn take_rejected(&mut self, chain: &Chain) -> Result<Vec<Rejected<P>>, GatewayError> {
        self.collect_replies(chain).await?;
        Ok(std::mem::take(&mut self.rejected))
    }

    /// Returns the purposes of newly included transactions and resubmits a stuck one. `nonce` is the account's next
    /// nonce after `head`, whose logs must have been processed.
    ///
    /// # Errors
    /// Returns an error if a call to the node fails.
    pub(crate) async fn advance(
        &mut self,
        chain: &Chain,
        head: &ChainHead,
        nonce: u64,
    ) -> Result<Vec<P>, GatewayError> {
        let before = std::mem::replace(&mut self.included, nonce);
        self.next = self.next.max(self.included);
        let waiting = self.in_flight.split_off(&self.included);
        let done = std::mem::replace(&mut self.in_flight, waiting);
        if self.included > before || self.waiting() == 0 {
            self.stall = None;
        }
        let is_priced_out = |sent: &PendingTransaction<P>| sent.fees.max_fee_per_gas < base_fee(head);
        let priced_out = self.in_flight.iter().filter(|(_, sent)| is_priced_out(sent)).map(|(nonce, _)| *nonce);
        for nonce in priced_out.filter(|nonce| !self.is_on_its_way(*nonce)).collect::<Vec<_>>() {
            self.replace(chain, head, nonce, None).await?;
        }
        self.resubmit_oldest(chain, head).await?;
        Ok(done.into_values().filter_map(|sent| sent.purpose).collect())
    }

    /// Returns whether a transaction has had no reply yet. On a slow link, another copy would only queue up behind it.
    pub(crate) fn is_on_its_way(&self, nonce: u64) -> bool {
        self.replies.iter().any(|(sent, _)| *sent == nonce)
    }

    /// Resubmits the oldest pending transaction, which blocks all later ones, and eventually replaces it.
    async fn resubmit_oldest(&mut self, chain: &Chain, head: &ChainHead) -> Result<(), GatewayError> {
        if self.waiting() == 0 || self.is_on_its_way(self.included) {
            return Ok(());
        }
        let now = Instant::now();
        let first = self.included;
        let block = head.number.to::<u64>();
        let stall = *self.stall.get_or_insert(Stall { since: now, block });
        // A higher fee does not help while no blocks are being made.
        if now.saturating_duration_since(stall.since) >= REPLACE_AFTER && block >= stall.block + REPLACE_AFTER_BLOCKS {
            self.stall = None;
            let tip = chain.tip().await?;
            return self.replace(chain, head, first, Some(tip)).await;
        }
        let Some(sent) = self.in_flight.get_mut(&first) else { return Ok(()) };
        if now.saturating_duration_since(sent.last_sent) >= RESUBMIT_AFTER {
            sent.last_sent = now;
            resubmit(chain, &sent.signed).await?;
        }
        Ok(())
    }

    /// Replaces a pending transaction with one that offers more. `market_tip` is given if it must outbid others.
    async fn replace(
        &mut self,
        chain: &Chain,
        head: &ChainHead,
        nonce: u64,
        market_tip: Option<u128>,
    ) -> Result<(), GatewayError> {
        let to = TxKind::Call(self.account());
        let transfer = pervade_client::Call { to, value: U256::ZERO, input: Bytes::new(), gas_limit: TRANSFER_GAS };
        // If an earlier process sent this nonce, its fees are unknown and its work is rediscovered from the chain.
        let pending = self.in_flight.get(&nonce);
        let funds = self.funds(nonce);
        let unknown = Fees { max_fee_per_gas: 0, max_priority_fee_per_gas: 0 };
        let previous = pending.map_or(unknown, |sent| sent.fees);
        let price = |call: &pervade_client::Call| {
            Some((call.clone(), self.prices.outbid(previous, base_fee(head), market_tip, call.gas_limit, funds)?))
        };
        let mut replacement = pending.and_then(|sent| price(&sent.call));
        if pending.is_none() || previous.max_fee_per_gas < base_fee(head) {
            replacement = replacement.or_else(|| price(&transfer));
        }
        let Some((call, fees)) = replacement else { return Ok(()) };
        let signed = self.account.sign(&call, nonce, fees).map_err(signing_error)?;
        let is_own = pending.is_some();
        match resubmit(chain, &signed).await? {
            // Keep the offer, so that the next one is higher.
            Some(error) if !is_own || is_underpriced(&error) => {}
            Some(error) => {
                self.prices.learn(&error);
                return Ok(());
            }
            None => {}
        }
        let purpose = self.in_flight.remove(&nonce).and_then(|sent| {
            self.replacements.push(Replacement { replaced: sent.signed.hash, replacement: signed.hash });
            sent.purpose
        });
        self.in_flight.insert(nonce, PendingTransaction { purpose, call, fees, signed, last_sent: Instant::now() });
        Ok(())
    }
}

/// Sends a transaction for a nonce that is in use. Returns the node's error if it rejects it, which usually means that
/// the transaction is already pooled, included or replaced. The next block shows which.
async fn resubmit(chain: &Chain, signed: &SignedTransaction) -> Result<Option<GatewayError>, GatewayError> {
    match chain.send(&signed.raw).await {
        Ok(_) => Ok(None),
        Err(error @ GatewayError::Rpc { .. }) => {
            tracing::debug!(hash = %signed.hash, %error, "node rejected a resubmitted transaction");
            Ok(Some(error))
        }
        Err(error) => Err(error),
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
    is_underpriced(error) || matches!(error, GatewayError::Rpc { message, .. } if message.starts_with("nonce too low"))
}

fn is_underpriced(error: &GatewayError) -> bool {
    matches!(error, GatewayError::Rpc { message, .. } if message.contains("replacement transaction underpriced"))
}

#[cfg(test)]
mod tests;

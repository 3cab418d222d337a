//! What the agent's threads share: the chain, the stores, the network and the accounts that the node serves.
use crate::{
    Result,
    leases::{Lease, Purpose, RULING_SECONDS},
    store::RecordStore,
    transport::{PAGE_BYTES, PEER_TIME_MAX, RecordRequest, download, recipients, records_to_judge},
};
use alloy_primitives::{Address, B256, KECCAK256_EMPTY};
use parking_lot::Mutex;
use pervade_agreements::{
    Agreement, AgreementError, AgreementHost, AgreementRecord, Agreements, Membership, SharedRecord, export_evidence,
};
use pervade_billing::Evidence;
use pervade_chainspec::{ChainSpec, NodeId, ValidatorConfig};
use pervade_contracts::agreements::{
    AgreementState,
    IAgreements::{agentOfCall, agreementOfCall, idOfCall, versionOfCall},
    Offer, Phase,
};
use pervade_evm_ext::governance::{nodes_by_member, validator_set};
use pervade_host::clock::unix_seconds;
use pervade_private_sync::{PrivateThreads, append_item};
use pervade_storage::{StateReader, Storage};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

/// The environment of the agent.
pub(crate) struct Context {
    pub(crate) agreements: Agreements,
    pub(crate) records: Arc<RecordStore>,
    pub(crate) private: PrivateThreads,
    /// The accounts whose keys the node has: that of `--private.key`, and that of its validator.
    pub(crate) keys: Vec<Address>,
    /// The address of the consensus key of the node or its remote signer.
    pub(crate) consensus_key: Option<Address>,
    pub(crate) clients: Vec<Address>,
    pub(crate) retry_interval: Duration,
    /// The bytes of the fetched items of offers that are not in force, by the proposer's member and the ID.
    pub(crate) offered_bytes: Mutex<BTreeMap<(u32, u64), u64>>,
}

/// An account, and the node's key that can state for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Speaker {
    pub(crate) account: Address,
    pub(crate) key: Address,
    /// Whether its member has revoked the account, which may be in the wrong hands.
    pub(crate) is_revoked: bool,
}

pub(crate) fn store_error(error: std::io::Error) -> AgreementError {
    AgreementError::Invalid(format!("failed to update agreements/ in the data directory: {error}"))
}

/// Returns the offer under which the node stores a record of an agreement, and its name there.
fn place_of(agreement: &Agreement, record: SharedRecord) -> Option<(B256, AgreementRecord)> {
    match record {
        SharedRecord::Items(offer) => Some((agreement.items_key(offer)?, AgreementRecord::Items)),
        SharedRecord::Bills(root) => Some((agreement.hash, AgreementRecord::Bills(root))),
        SharedRecord::Evidence { .. } => None,
    }
}

impl Context {
    pub(crate) fn storage(&self) -> &Storage {
        self.agreements.storage()
    }

    fn spec(&self) -> &ChainSpec {
        self.agreements.spec()
    }

    pub(crate) fn member_of(&self, account: Address) -> Result<Option<u32>> {
        Ok(Membership::of(&self.agreements, account)?.member)
    }

    pub(crate) fn is_revoked(&self, account: Address) -> Result<bool> {
        Ok(Membership::of(&self.agreements, account)?.is_revoked)
    }

    /// Returns the node's agent, if it cannot send transactions.
    pub(crate) fn revoked_agent(&self) -> Result<Option<Address>> {
        let Some(agent) = self.records.agent() else { return Ok(None) };
        Ok(self.is_revoked(agent)?.then_some(agent))
    }

    /// Returns the nodes of the members of some accounts.
    fn nodes_of(&self, accounts: &[Address]) -> Result<Vec<NodeId>> {
        let members = accounts.iter().map(|account| self.member_of(*account)).collect::<Result<Vec<_>>>()?;
        let all = nodes_by_member(self.spec(), self.storage().latest_view())?;
        Ok(all.into_iter().filter(|(id, _)| members.contains(&Some(*id))).flat_map(|(_, nodes)| nodes).collect())
    }

    pub(crate) fn validators(&self) -> Result<Vec<ValidatorConfig>> {
        let view = self.storage().latest_view();
        Ok(validator_set(self.spec(), &view, view.number() + 1)?)
    }

    /// Returns whether the node works for an account. Naming its key as an agent is not enough, as anyone can do that.
    pub(crate) fn serves(&self, account: Address) -> Result<bool> {
        if account.is_zero() {
            return Ok(false);
        }
        let is_client = self.clients.contains(&account);
        let is_own = |member| Some(member) == self.private.member();
        Ok(is_client || self.keys.contains(&account) || self.member_of(account)?.is_some_and(is_own))
    }

    /// Returns whether the node works for the supplier or the customer.
    pub(crate) fn serves_party(&self, offer: &Offer) -> Result<bool> {
        Ok(self.serves(offer.supplier)? || self.serves(offer.customer)?)
    }

    /// Returns whether the node works for a party that has signed the first offer, and has therefore paid a deposit.
    pub(crate) fn serves_signer(&self, state: &AgreementState) -> Result<bool> {
        Ok((state.supplierPeriods > 0 && self.serves(state.supplier)?)
            || (state.customerPeriods > 0 && self.serves(state.customer)?))
    }

    /// Returns whether the node works for an account that an offer names, and can have work in its agreement.
    pub(crate) fn has_part(&self, offer: &Offer, phase: Phase) -> Result<bool> {
        Ok(self.serves_party(offer)?
            || self.serves(offer.referee)?
            || (phase != Phase::Ended && (self.serves(offer.arbiter)? || self.serves_owner(offer)?)))
    }

    /// Returns whether the node works for the owner of one of an offer's private streams, who consents to amendments.
    pub(crate) fn serves_owner(&self, offer: &Offer) -> Result<bool> {
        for owner in self.agreements.owners(offer)? {
            if self.serves(owner)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns those of an offer's arbiter or of the validators for which the node can rule.
    pub(crate) fn arbiters(&self, offer: &Offer) -> Result<Vec<Speaker>> {
        match offer.arbiter.is_zero() {
            true => self.speakers(self.validators()?.iter().map(|validator| validator.account)),
            false => self.speakers([offer.arbiter]),
        }
    }

    /// Returns whether an account is a revoked contract that the operator has not listed as a client.
    ///
    /// Anyone can still call such a contract. It could make any number of agreements at this node's expense.
    fn is_disowned(&self, account: Address) -> Result<bool> {
        if self.clients.contains(&account) || !self.is_revoked(account)? {
            return Ok(false);
        }
        let found = self.storage().latest_view().account(&account)?;
        Ok(found.is_some_and(|it| it.code_hash != KECCAK256_EMPTY))
    }

    /// Returns those of the accounts that the node serves and pays for, and whose agent it is.
    pub(crate) fn speakers(&self, accounts: impl IntoIterator<Item = Address>) -> Result<Vec<Speaker>> {
        let mut speakers = Vec::new();
        for account in accounts {
            if self.serves(account)? && !self.is_disowned(account)? {
                let key = self.agreements.view(&agentOfCall { account })?;
                let is_revoked = self.is_revoked(account)?;
                speakers.extend(self.keys.contains(&key).then_some(Speaker { account, key, is_revoked }));
            }
        }
        Ok(speakers)
    }

    /// Returns the reason and the remedy if no agent can state for an account that the node serves.
    ///
    /// An account may trust another node's key, so that alone is no problem.
    pub(crate) fn missing_agent(&self, account: Address) -> Result<Option<String>> {
        if !self.serves(account)? {
            return Ok(None);
        }
        let agent = self.agreements.view(&agentOfCall { account })?;
        if self.keys.contains(&agent) && self.is_disowned(account)? {
            return Ok(Some(format!(
                "{account} is a revoked contract, so this node sends nothing for it and the arbiter decides its \
                 periods; to keep paying for its agreements, add it to --private.clients"
            )));
        }
        let is_usable = !self.is_revoked(agent)?;
        if is_usable && self.keys.contains(&agent) {
            return Ok(None);
        }
        let remedy = format!(
            "run `pervade agreement agent` with the key of that account, or with the admin's and `--for {account}`"
        );
        // If the node's own key is revoked, naming it again does not help.
        Ok(if self.is_revoked(account)? && !self.keys.contains(&agent) && self.revoked_agent()?.is_none() {
            Some(format!(
                "{account} is revoked and has no working agent on this node, so the arbiter decides its periods; \
                 run `pervade agreement agent --for {account}` with the admin's key"
            ))
        } else if !is_usable {
            Some(format!(
                "{agent}, the agent of {account}, is revoked; run `pervade member rotate agent`, or set another --private.key and {remedy}"
            ))
        } else {
            (agent == account).then(|| format!("{account} has no agent; {remedy}"))
        })
    }

    /// Returns the time of a block in Unix seconds, if the node has it.
    pub(crate) fn block_time(&self, number: u64) -> Result<Option<u64>> {
        let header = if number < self.storage().first_block() { None } else { self.storage().header(number)? };
        Ok(header.map(|it| it.timestamp))
    }

    /// Returns the phase of an offer's agreement. It is `None` for an amendment that has not come into force.
    pub(crate) fn phase_of(&self, offer: B256, amends: Option<u64>) -> Result<Phase> {
        let Some(id) = amends else {
            let id = self.agreements.view(&idOfCall { offerHash: offer })?;
            return Ok(self.agreements.view(&agreementOfCall { id })?.phase);
        };
        let state = self.agreements.view(&agreementOfCall { id })?;
        for version in (1..=state.version).rev() {
            if self.agreements.view(&versionOfCall { id, version })?.offerHash == offer {
                return Ok(state.phase);
            }
        }
        Ok(Phase::None)
    }

    /// Returns the length of one of an agreement's records, if it is stored.
    pub(crate) fn size_of(&self, agreement: &Agreement, record: SharedRecord) -> Option<u64> {
        place_of(agreement, record).and_then(|(offer, record)| self.records.size(offer, record))
    }

    /// Limits the time for which the node keeps the records that it stores next under one of an agreement's offers, unless
    /// they are a party's evidence. Returns whether it has.
    pub(crate) fn lease(&self, agreement: &Agreement, offer: B256) -> Result<bool> {
        let amends = (offer != agreement.hash).then_some(agreement.id);
        let pending = agreement.pending.iter().find(|it| it.hash == offer).map(|it| &it.offer);
        let unsigned = pending.or((agreement.state.phase == Phase::Offered).then_some(&agreement.offer));
        let lease = match (self.serves_party(&agreement.offer)?, unsigned) {
            (true, None) => return Ok(false),
            (true, Some(offer)) => Lease { purpose: Purpose::Review, expiry: offer.timing.expiry, amends },
            (false, _) => {
                let expiry = unix_seconds().max(agreement.time) + RULING_SECONDS;
                Lease { purpose: Purpose::Ruling, expiry, amends }
            }
        };
        self.records.lease(offer, lease).map(|()| true).map_err(store_error)
    }

    /// Returns the last stored block before a Unix second, or else the first stored one.
    pub(crate) fn block_before(&self, time: u64) -> Result<u64> {
        let storage = self.storage();
        let mut low = storage.first_block();
        let mut high = storage.head().number() + 1;
        while high - low > 1 {
            let middle = low.midpoint(high);
            let is_before = storage.header(middle)?.is_none_or(|header| header.timestamp < time);
            if is_before { low = middle } else { high = middle }
        }
        Ok(low)
    }

    /// Responds to the node with the authenticated key `peer`. It does not say why a record is not available.
    pub(crate) fn respond(&self, peer: NodeId, request: &RecordRequest) -> Vec<u8> {
        let mut response = Vec::new();
        append_item(&mut response, self.page(peer, request).as_deref());
        response
    }

    fn page(&self, peer: NodeId, request: &RecordRequest) -> Option<Vec<u8>> {
        let id = request.agreement;
        let length = PAGE_BYTES as u64;
        let read = |offer, record| self.records.read(offer, record, u64::from(request.page) * length, length);
        let admit = |accounts: &[Address]| self.nodes_of(accounts).ok().filter(|nodes| nodes.contains(&peer));
        let offer = self.agreements.offer(id).ok()?;
        if let SharedRecord::Evidence { period, item } = request.record {
            admit(&[offer.supplier, offer.customer])?;
            let evidence = export_evidence(&self.agreements, id, period, item as usize).ok()??;
            return Some(evidence.chunks(PAGE_BYTES).nth(request.page as usize).unwrap_or_default().to_vec());
        }
        if offer.is_public() {
            let SharedRecord::Bills(root) = request.record else { return None };
            return read(self.agreements.view(&agreementOfCall { id }).ok()?.offerHash, AgreementRecord::Bills(root));
        }

        // Reading the history is expensive, so an outsider must not be able to cause it.
        admit(&[offer.supplier, offer.customer, offer.arbiter, offer.referee])?;
        let agreement = self.agreements.get_offers(id).ok()?;
        let (key, stored) = place_of(&agreement, request.record)?;
        self.records.size(key, stored)?;
        let record = if stored == AgreementRecord::Items { SharedRecord::Items(key) } else { request.record };
        let periods = self.agreements.outline(id, Instant::now() + PEER_TIME_MAX).ok()?;
        let to_judge = records_to_judge(&agreement, &periods, agreement.time);
        admit(&recipients(&agreement.offer, &periods, &to_judge, record))?;
        read(key, stored)
    }

    /// Implements [`pervade_agreements::AgreementHost::fetch_evidence`].
    pub(crate) fn fetch_evidence(
        &self,
        agreement: &Agreement,
        record: SharedRecord,
        check: &dyn Fn(&[u8]) -> Option<Evidence>,
    ) -> Option<Evidence> {
        let offer = &agreement.offer;
        if !self.serves_party(offer).ok()? {
            return None;
        }
        let nodes = self.nodes_of(&[offer.supplier, offer.customer]).ok()?;
        self.private.stay_connected(&nodes);
        let first = RecordRequest { agreement: agreement.id, record, page: 0 };
        // A client's call waits for this, so slow peers share one limit.
        let started = Instant::now();
        let mut nodes = nodes.into_iter().take_while(|_| started.elapsed() < PEER_TIME_MAX);
        nodes.find_map(|node| check(&download(first, |request| self.private.ask(node, request.encode()))?))
    }

    /// Asks the nodes that may have a record until one delivers it. It is no error if none does.
    pub(crate) fn fetch(&self, agreement: &Agreement, record: SharedRecord) -> Result<()> {
        let Some((key, _)) = place_of(agreement, record) else { return Ok(()) };
        let first = RecordRequest { agreement: agreement.id, record, page: 0 };
        let mut holders = BTreeSet::from([agreement.offer.supplier, agreement.offer.customer]);
        for offer in agreement.versions.iter().map(|version| &version.offer) {
            // A replaced arbiter has the bills of its rulings, and a referee the items that it has signed for a party.
            holders.insert(offer.arbiter);
            holders.extend(offer.is_amendment().then_some(offer.referee));
        }
        if agreement.versions.iter().any(|version| version.offer.arbiter.is_zero()) {
            holders.extend(self.validators()?.iter().map(|validator| validator.account));
        }
        let holders = Vec::from_iter(holders.into_iter().filter(|account| !account.is_zero()));
        let nodes = self.nodes_of(&holders)?;
        self.private.stay_connected(&nodes);
        for node in nodes {
            let Some(bytes) = download(first, |request| self.private.ask(node, request.encode())) else { continue };
            self.lease(agreement, key)?;
            match self.agreements.import(agreement, record, &bytes) {
                Ok(()) => return Ok(()),
                Err(AgreementError::Invalid(_)) => {
                    tracing::warn!(peer = %node, agreement = agreement.id, "peer sent invalid items or bills");
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

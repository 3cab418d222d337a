//! The proof of one bill for an outsider. `docs/specification/proof-bundles.md` describes the file.
//!
//! ```text
//!  offer's log ──► annex root ──► item ──► parameters, limits ─┐
//!       └────────► code hash ───► code ────────────────────────┼─► bill ──► leaf ──► root in the Decided log
//!                                              readings, carry ┘
//! ```
use crate::{Evidence, EvidenceError, Input, Limits, Period, Terms};
use alloy_primitives::{B256, Bytes, Log};
use alloy_sol_types::{SolEvent, SolValue};
use pervade_contracts::agreements::{
    AGREEMENTS_ADDRESS,
    IAgreements::{Amended, AmendmentProposed, Decided, Offered, Settled},
    ITEM_BYTES_MAX, Item, Offer, item_hash, root_from_proof,
};
use pervade_rpc_types::ProofBundle;
use serde::{Deserialize, Serialize};

/// The result of `pervade_getAgreementProof`. Its one member tells it from a file of readings.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BillFile {
    /// The proof.
    pub bill: BillProof,
}

/// The bill of one item and period. Other items appear only as salted hashes, unless the annex is public.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct BillProof {
    /// The ID of the agreement.
    pub agreement: u64,
    /// The index of the item.
    pub index: usize,
    /// The ABI encoding of the item.
    pub item: Bytes,
    /// The salt of this item only.
    pub item_salt: B256,
    /// The path from the item to the offer's `annexRoot`.
    pub item_proof: Vec<B256>,
    /// The runtime code of the terms.
    pub code: Bytes,
    /// The bill and its input.
    pub evidence: Evidence,
    /// The path from the bill to the statement's root.
    pub bill_proof: Vec<B256>,
    /// The receipts of the offer, the deciding statement and any settlement. If the period was decided under an
    /// amendment, they have its proposal and its coming into force instead of the first offer.
    pub receipts: ProofBundle,
}

/// What the chain says about a verified bill.
#[derive(Debug, Clone)]
pub struct ProvedBill {
    /// The offer or the amendment that describes the bill.
    pub offer: Offer,
    /// The item.
    pub item: Item,
    /// The statement that contains the bill.
    pub decided: Decided,
    /// The settlement, unless the file shows only that an amount was held.
    pub settled: Option<Settled>,
}

/// The reason why a file does not prove its bill.
#[derive(Debug, thiserror::Error)]
pub enum BillProofError {
    /// A part does not match the chain.
    #[error("{0}")]
    Mismatch(&'static str),
    /// The terms give another bill.
    #[error(transparent)]
    Evidence(#[from] EvidenceError),
}

impl BillProof {
    /// Computes the bill again, and finds it in the statement. `logs` are those of the verified [`Self::receipts`].
    ///
    /// # Errors
    /// Returns the first part that does not fit.
    pub fn verify(&self, logs: &[Log]) -> Result<ProvedBill, BillProofError> {
        use BillProofError::Mismatch;
        let require = |holds: bool, reason| if holds { Ok(()) } else { Err(Mismatch(reason)) };
        let evidence = &self.evidence;
        let period = self.evidence.input.period;
        let is_own = |id: u64, index: u16| (id, u64::from(index)) == (self.agreement, period.index);
        let decided = find(logs, |it: &Decided| is_own(it.id, it.period));
        let decided = decided.ok_or(Mismatch("no statement has decided this period"))?;
        let offer = self.offer(logs, decided.version).ok_or(Mismatch("the offer is missing"))?;
        let settled = find(logs, |it: &Settled| is_own(it.id, it.period));

        require(self.item.len() <= ITEM_BYTES_MAX, "the item is too large")?;
        let item = Item::abi_decode_validate(&self.item).map_err(|_| Mismatch("the item is malformed"))?;
        let hash = item_hash(self.item_salt, self.index, &item);
        let is_offered = self.index < offer.itemCount as usize
            && usize::from(item.payee) < offer.payees.len()
            && root_from_proof(hash, &self.item_proof) == offer.annexRoot;
        require(is_offered, "the item is not part of the offer")?;
        let times = Period::of(&offer, decided.period, period.is_last);
        let offered = Input::new(&item, times, evidence.input.carry.clone());
        let follows_offer = (evidence.item, evidence.code_hash) == (hash, offer.termsHash)
            && evidence.limits == Limits::of(&offer, &item)
            && evidence.input == Input { series: evidence.input.series.clone(), ..offered };
        require(follows_offer, "the bill has other terms, parameters, limits or times than the offer")?;

        let leaf = evidence.verify(&Terms::new(self.code.clone()))?;
        let is_stated = root_from_proof(leaf, &self.bill_proof) == decided.statement.bills;
        require(is_stated, "the statement does not contain this bill with these readings")?;
        Ok(ProvedBill { offer, item, decided, settled })
    }

    /// Returns the offer of a version.
    fn offer(&self, logs: &[Log], version: u16) -> Option<Offer> {
        if version == 0 {
            return find(logs, |it: &Offered| it.id == self.agreement).map(|it| it.offer);
        }
        let amended = find(logs, |it: &Amended| (it.id, it.version) == (self.agreement, version))?;
        find(logs, |it: &AmendmentProposed| it.offerHash == amended.offerHash).map(|it| it.offer)
    }
}

/// Returns the first wanted event.
fn find<E: SolEvent>(logs: &[Log], is_wanted: impl Fn(&E) -> bool) -> Option<E> {
    events(logs).find(is_wanted)
}

/// Returns the events of one kind. Any contract can emit the same events, so the address matters.
fn events<E: SolEvent>(logs: &[Log]) -> impl Iterator<Item = E> {
    let own =
        logs.iter().filter(|it| it.address == AGREEMENTS_ADDRESS && it.topics().first() == Some(&E::SIGNATURE_HASH));
    own.filter_map(|log| E::decode_log_data(&log.data).ok())
}

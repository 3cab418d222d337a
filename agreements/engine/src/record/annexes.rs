//! Reads the annex of any version or pending amendment.
//!
//! A public amendment publishes its changes to the annex that it replaces, so its annex follows from all earlier
//! versions. Any other annex is a whole record. An amendment that keeps the `annexRoot` has neither.
use super::Agreement;
use crate::{
    AgreementRecord, Agreements, SharedRecord,
    erasure::ErasedLeaves,
    error::{AgreementError, Deadline, Result, internal, invalid},
    logs::{Lookup, events_in, filter_for},
};
use alloy_primitives::B256;
use alloy_sol_types::{SolEvent, SolValue};
use pervade_contracts::agreements::{Annex, IAgreements::AnnexPublished, Offer, merkle_root};
use std::sync::Arc;

/// An offer that an annex depends on.
#[derive(Clone, Copy)]
struct Link<'a> {
    hash: B256,
    offer: &'a Offer,
    proposed_block: u64,
    is_published: bool,
}

/// An annex as the node has it.
#[derive(Clone)]
pub(crate) struct KnownAnnex {
    pub(crate) annex: Arc<Annex>,
    /// The hashes of what an erasure has changed in it.
    pub(crate) erased: Arc<ErasedLeaves>,
}

impl KnownAnnex {
    /// Returns the leaves that have the offer's root.
    pub(crate) fn leaves(&self) -> Vec<B256> {
        self.erased.originals(self.annex.leaves())
    }

    fn decode(record: &[u8]) -> Option<Self> {
        let (erased, encoded) = ErasedLeaves::split(record)?;
        Some(Self { annex: Arc::new(Annex::decode(encoded).ok()?), erased: Arc::new(erased) })
    }

    /// Like [`Annex::check`]. The root of an erased annex has been checked when it was read.
    fn check(self, offer: &Offer) -> Result<Self, String> {
        let changed = (self.erased.len() > 0).then(|| Offer { annexRoot: self.annex.root(), ..offer.clone() });
        self.annex.check(changed.as_ref().unwrap_or(offer)).map(|()| self)
    }

    fn size(&self) -> usize {
        self.annex.details.len() + self.annex.items.abi_encoded_size() + self.erased.len() * size_of::<(usize, B256)>()
    }
}

/// The annexes of one agreement, for a reader that has any role that they require.
pub(crate) struct Annexes<'a> {
    pub(crate) engine: &'a Agreements,
    pub(crate) agreement: &'a Agreement,
    pub(crate) deadline: Deadline,
}

/// Returns the offer with a hash, after all that it replaces. The list is empty if the agreement has no such offer.
fn lineage(agreement: &Agreement, hash: B256) -> Vec<Link<'_>> {
    let versions = agreement.versions.iter().map(|it| Link {
        hash: it.hash,
        offer: &it.offer,
        proposed_block: it.proposed_block,
        is_published: it.number > 0 || agreement.state.publishedBytes == it.offer.annexBytes,
    });
    let pending = agreement.pending.iter().filter(|it| it.hash == hash).map(|it| Link {
        hash,
        offer: &it.offer,
        proposed_block: it.proposed_block,
        is_published: it.is_published,
    });
    let mut links = Vec::from_iter(versions.chain(pending));
    links.truncate(links.iter().position(|it| it.hash == hash).map_or(0, |index| index + 1));
    links
}

/// Implements [`Agreement::items_key`].
pub(super) fn items_key(agreement: &Agreement, hash: B256) -> Option<B256> {
    let links = lineage(agreement, hash);
    let root = links.last()?.offer.annexRoot;
    links.iter().rev().take_while(|it| it.offer.annexRoot == root).last().map(|it| it.hash)
}

impl Annexes<'_> {
    /// Returns the annex of a version or a pending amendment, which has been checked against that offer.
    pub(crate) fn get(&self, hash: B256) -> Result<Arc<Annex>> {
        Ok(self.known(hash)?.annex)
    }

    /// Like [`Self::get`], for a reader that needs the hashes of the items.
    pub(crate) fn known(&self, hash: B256) -> Result<KnownAnnex> {
        let links = lineage(self.agreement, hash);
        let link = links.last().ok_or_else(|| self.agreement.unknown_offer(hash))?;
        if let Some(known) = self.cached(link) {
            return known.map_err(invalid);
        }

        let annex = match link.offer.is_public() {
            true => self.published(&links)?.map(|annex| KnownAnnex { annex, erased: Arc::default() }),
            false => Ok(self.stored(link)?),
        };
        let annex = annex.and_then(|annex| annex.check(link.offer));
        let size = annex.as_ref().map_or_else(String::len, KnownAnnex::size);
        self.engine.cache.annexes.lock().insert(hash, annex.clone(), size);
        annex.map_err(invalid)
    }

    fn cached(&self, link: &Link<'_>) -> Option<Result<KnownAnnex, String>> {
        self.engine.cache.annexes.lock().get(&link.hash).cloned()
    }

    fn stored(&self, link: &Link<'_>) -> Result<KnownAnnex> {
        let offer = items_key(self.agreement, link.hash).unwrap_or(link.hash);
        let bytes = self.engine.host.as_ref().map_or(Ok(None), |host| host.get(offer, AgreementRecord::Items));
        let bytes = bytes.map_err(internal)?.ok_or(AgreementError::NoAnnex { offer })?;
        let annex = KnownAnnex::decode(&bytes).filter(|it| merkle_root(&it.leaves()) == link.offer.annexRoot);
        annex.ok_or_else(|| {
            let problem = self.engine.report_damage(self.agreement.id, offer, AgreementRecord::Items);
            AgreementError::Damaged { record: SharedRecord::Items(offer), problem }
        })
    }

    /// Reads the stored annex of each version and pending amendment without the cache, which reports the damaged ones.
    pub(crate) fn verify_stored(&self) -> Result<()> {
        let versions = self.agreement.versions.iter().map(|it| it.hash);
        for hash in versions.chain(self.agreement.pending.iter().map(|it| it.hash)) {
            let Some(link) = lineage(self.agreement, hash).pop().filter(|it| !it.offer.is_public()) else { continue };
            match self.stored(&link) {
                Ok(_) | Err(AgreementError::NoAnnex { .. } | AgreementError::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Applies the published changes to the latest annex that is in the cache. The inner error is the proposer's fault.
    ///
    /// It does not check the annexes in between. The result therefore does not depend on which of them the cache has.
    fn published(&self, links: &[Link<'_>]) -> Result<Result<Arc<Annex>, String>> {
        let known =
            links.iter().enumerate().rev().find_map(|(index, it)| Some((index + 1, self.cached(it)?.ok()?.annex)));
        let (first, mut annex) = known.unwrap_or_default();
        for link in links.iter().skip(first).filter(|it| it.offer.annexBytes > 0) {
            match Annex::decode_changes(&annex, &self.parts(link)?) {
                Ok(next) => annex = Arc::new(next),
                Err(fault) => return Ok(Err(fault)),
            }
        }
        Ok(Ok(annex))
    }

    /// Returns the bytes that were published for an offer. The logs of other proposals cost it nothing.
    fn parts(&self, link: &Link<'_>) -> Result<Vec<u8>> {
        let Self { engine, agreement, deadline } = *self;
        deadline.check()?;
        if !link.is_published {
            return Err(AgreementError::NoAnnex { offer: link.hash });
        }
        let size = link.offer.annexBytes as usize;
        let mut filter = filter_for(agreement.id, &[AnnexPublished::SIGNATURE_HASH]);
        filter.topics.push(vec![link.hash]);
        for lookup in [Lookup::Indexed, Lookup::Verified] {
            let mut bytes = Vec::new();
            let blocks = link.proposed_block..=agreement.block;
            agreement.journal.visit(engine, lookup, filter.clone(), blocks, deadline, &mut |block, logs| {
                for published in
                    events_in::<AnnexPublished>(block, logs).iter().filter(|it| it.event.offerHash == link.hash)
                {
                    bytes.extend_from_slice(&published.event.part);
                }
                bytes.len() < size
            })?;
            if bytes.len() == size {
                return Ok(bytes);
            }
        }
        Err(agreement.journal.incomplete(engine, "lack a part of an annex"))
    }
}

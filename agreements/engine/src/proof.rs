//! The files with which an outsider checks a bill: one for a client, or all of a period for an archive.
use crate::{
    Agreement, AgreementRecord, Agreements, SharedRecord, Viewer,
    choice::Choice,
    decided::History,
    error::{AgreementError, Deadline, Result, internal, invalid},
    evaluator::Evaluator,
    record::{Annexes, Head, terms},
};
use alloy_primitives::{B256, Bytes, keccak256};
use alloy_sol_types::SolValue;
use pervade_billing::{
    Evidence, Input, Limits, Period,
    proof::{BillFile, BillProof, needs_first_offer},
    sources::device_of,
};
use pervade_contracts::{
    agreements::{item_hash, merkle_proof},
    private::day_of,
};
use pervade_history::{
    HistoryError,
    proof_bundle::{
        ANCESTORS_MAX, BUILD_TIME_MAX, PROOF_BYTES_MAX, link_checkpoint, prove_block, validator_changes, validators,
    },
};
use pervade_rpc_types::{
    ArchiveBill, ArchiveBills, ArchiveBillsQuery, BillQuery, BundleBlock, BundleCheckpoint, PROOF_BUNDLE_VERSION,
    ProofBundle,
};
use serde_json::value::RawValue;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

const ERASED: &str = "this node does not have the readings of the bill; they may have been erased";
const NOT_DELIVERED: &str = "this node does not have the readings of the bill, and no node of a party has sent them; \
     retry while the other party's node is connected, unless they have been erased";

/// Returns the file with which an outsider checks the bill of one item.
pub fn prove_bill(engine: &Agreements, viewer: &Viewer, query: &BillQuery) -> Result<BillFile> {
    let Choice { agreement, annex, period, item } =
        Choice::of(engine, viewer, query, |agreement, index| index < agreement.state.decided)?;
    let terms = terms(engine, &agreement)?;
    let history =
        History { agreement: &agreement, evaluator: Evaluator::of(engine, &agreement, period, &annex, &terms)? };
    let evidence = match history.decided(period, item)? {
        Some(billed) => billed.evidence,
        None => fetch_evidence(&history, period, item)?.ok_or_else(|| invalid(NOT_DELIVERED))?,
    };
    let bill = prove_item(&history, &item_hashes(&history, period)?, period, item, evidence)?;
    let receipts = prove_receipts(engine, &agreement, period, query.checkpoint)?;
    Ok(BillFile { bill: BillProof { code: terms.code(), receipts, ..bill } })
}

/// Returns a [`SharedRecord::Evidence`] for the node of a party, unless this node lacks the readings too.
pub fn export_evidence(engine: &Agreements, id: u64, period: u16, item: usize) -> Result<Option<Vec<u8>>> {
    let agreement = Agreement::load(engine, id)?;
    agreement.bills_root(period)?;
    let annex = agreement.annex_for(engine, period, true)?;
    if item >= annex.items.len() {
        return Ok(None);
    }
    let terms = terms(engine, &agreement)?;
    let history =
        History { agreement: &agreement, evaluator: Evaluator::of(engine, &agreement, period, &annex, &terms)? };
    history.decided(period, item)?.map(|billed| serde_json::to_vec(&billed.evidence).map_err(internal)).transpose()
}

/// Gets the readings of a decided bill from a party's node. A node that is new or restored has no other source, because
/// the right to fetch private batches ends with the agreement.
fn fetch_evidence(history: &History<'_>, period: u16, index: usize) -> Result<Option<Evidence>> {
    let Evaluator { engine, offer, annex, terms, .. } = history.evaluator;
    let Some(host) = &engine.host else { return Ok(None) };
    let item = &annex.items[index];
    let hash = item_hash(annex.item_salt(index), index, item);
    let limits = Limits::of(offer, item);
    let leaf = history.bills(period)?.items[index].leaf;
    let carry = history.carries(period)?.swap_remove(index);

    // The leaf does not bind every field, so the node takes only what it cannot know, and bills the item itself.
    let check = |bytes: &[u8]| -> Option<Evidence> {
        let sent: Evidence = serde_json::from_slice(bytes).ok()?;
        let times = Period { is_last: sent.input.period.is_last, ..history.agreement.period(period) };
        let is_refused = sent.is_refused;
        let input = Input { series: sent.input.series, ..Input::new(item, times, carry.clone()) };
        let evidence = if is_refused {
            Evidence::refused(terms, hash, limits, input, "the item has too many readings".into())
        } else {
            Deadline::of_call(engine).run(terms, |terms| Evidence::new(terms, hash, limits, input)).ok()?
        };
        (evidence.leaf() == leaf).then_some(evidence)
    };
    Ok(host.fetch_evidence(history.agreement, SharedRecord::Evidence { period, item: index as u32 }, &check))
}

/// Returns a page of a period's proofs. An error stops the archive, so no other member may be able to cause one.
pub fn archive_bills(engine: &Agreements, viewer: &Viewer, query: ArchiveBillsQuery) -> Result<ArchiveBills> {
    let mut page = ArchiveBills::default();
    let mut is_own = false;
    let filled = Agreement::load_by(engine, query.agreement, Deadline(None)).and_then(|agreement| {
        if let Some(decided) = &agreement.record(query.period)?.decided {
            is_own = agreement.stored(engine, AgreementRecord::Bills(decided.event.statement.bills))?.is_some();
        }
        fill(engine, &agreement, query, viewer.has_private_role, &mut page)
    });
    match filled {
        Ok(()) => Ok(page),
        Err(AgreementError::Timeout) if page.next > Some(query.from_item) => Ok(page),
        Err(error @ AgreementError::Timeout) if is_own => Err(error),
        Err(AgreementError::History(error)) if !matches!(error, HistoryError::NotReader) => Err(error.into()),
        Err(error) => Ok(ArchiveBills { problem: Some(error.to_string()), next: None, ..page }),
    }
}

fn fill(
    engine: &Agreements,
    agreement: &Agreement,
    ArchiveBillsQuery { period, from_item, private, .. }: ArchiveBillsQuery,
    has_private_role: bool,
    page: &mut ArchiveBills,
) -> Result<()> {
    page.private = !agreement.offer.is_public();
    if page.private && !private {
        return Err(invalid("the agreement is private or confidential, and the archiver ran without --private"));
    }

    let annex = agreement.annex_for(engine, period, has_private_role)?;
    let terms = terms(engine, agreement)?;
    let history = History { agreement, evaluator: Evaluator::of(engine, agreement, period, &annex, &terms)? };
    let times = agreement.period(period);
    let margin = u64::from(agreement.offer_of(period).timing.marginSeconds);
    page.days = [times.start.saturating_sub(margin), times.end.saturating_add(margin)].map(day_of);
    (page.code, page.receipts) = (terms.code(), prove_receipts(engine, agreement, period, None)?);

    let leaves = item_hashes(&history, period)?;
    let started = Instant::now();
    let mut bytes = 0;
    for index in from_item..annex.items.len() {
        page.next = Some(index);
        // The first item is always tried, so that every page makes progress.
        if index > from_item && (bytes >= PROOF_BYTES_MAX || started.elapsed() > BUILD_TIME_MAX) {
            return Ok(());
        }
        let Some(billed) = history.decided(period, index)? else {
            page.problem = Some(ERASED.into());
            continue;
        };
        let bill = prove_item(&history, &leaves, period, index, billed.evidence)?;
        let proof = without_shared_parts(&bill).map_err(internal)?;
        bytes += proof.len();
        let sources = agreement.sources(&annex, index).map(|source| [source.thing, device_of(source)]).collect();
        page.items.push(ArchiveBill { index, sources, proof });
    }
    page.next = None;
    Ok(())
}

fn without_shared_parts(bill: &BillProof) -> serde_json::Result<String> {
    let text = serde_json::to_string(bill)?;
    let mut members: BTreeMap<&str, &RawValue> = serde_json::from_str(&text)?;
    members.retain(|name, _| !matches!(*name, "code" | "receipts"));
    serde_json::to_string(&members)
}

/// Returns the leaves of a period's annex, as they were before any erasure.
fn item_hashes(history: &History<'_>, period: u16) -> Result<Vec<B256>> {
    let Evaluator { engine, deadline, .. } = history.evaluator;
    let agreement = history.agreement;
    Ok(Annexes { engine, agreement, deadline }.known(agreement.version_of(period).hash)?.leaves())
}

/// Returns a proof with empty `code` and `receipts`.
fn prove_item(
    history: &History<'_>,
    leaves: &[B256],
    period: u16,
    item: usize,
    evidence: Evidence,
) -> Result<BillProof> {
    let annex = history.evaluator.annex;
    Ok(BillProof {
        protocol_version: history.agreement.rules.version,
        agreement: history.agreement.id,
        index: item,
        item: annex.items[item].abi_encode().into(),
        item_salt: annex.item_salt(item),
        item_proof: merkle_proof(leaves, item),
        code: Bytes::new(),
        evidence,
        bill_proof: history.bills(period)?.proof(item),
        receipts: ProofBundle::default(),
    })
}

fn prove_receipts(
    engine: &Agreements,
    agreement: &Agreement,
    period: u16,
    checkpoint: Option<u64>,
) -> Result<ProofBundle> {
    let storage = engine.storage();
    let record = agreement.record(period)?;
    let version = agreement.version_of(period);
    let proposal = agreement.journal.proposal(engine, version.hash, version.proposed_block)?;
    let first_offer = if needs_first_offer(Head::new(engine)?.rules_at(proposal.block)?.version) {
        Some(agreement.journal.proposal(engine, agreement.hash, agreement.state.offeredBlock)?)
    } else {
        None
    };
    let places = [
        first_offer.as_ref().map(|it| (it.block, it.transaction)),
        Some((proposal.block, proposal.transaction)),
        version.amended.as_ref().map(|it| (it.block, it.transaction)),
        record.decided.as_ref().map(|it| (it.block, it.transaction)),
        record.settled.as_ref().map(|it| (it.block, it.transaction)),
    ];
    let mut transactions = BTreeMap::<u64, BTreeSet<usize>>::new();
    for (block, transaction) in places.into_iter().flatten() {
        transactions.entry(block).or_default().insert(transaction);
    }
    let first = first_offer.map_or(proposal.block, |it| it.block);
    let last = transactions.keys().next_back().copied().unwrap_or_default();
    let blocks = transactions.into_iter().map(|(number, all)| prove_transactions(engine, agreement, number, all));
    let blocks = blocks.collect::<Result<Vec<_>>>()?;
    Ok(ProofBundle {
        version: PROOF_BUNDLE_VERSION,
        genesis_hash: engine.spec().genesis_hash(),
        checkpoint: checkpoint.map(|number| link(engine, number, first, &blocks[0])).transpose()?,
        validator_changes: validator_changes(storage, last)?,
        blocks,
        ..ProofBundle::default()
    })
}

/// Links a checkpoint to the block `first` of an offer. Once that is pruned, the record has only its own header.
fn link(engine: &Agreements, checkpoint: u64, first: u64, offered: &BundleBlock) -> Result<BundleCheckpoint> {
    if checkpoint == first {
        let headers = vec![offered.block.header.clone()];
        return Ok(BundleCheckpoint { headers, validators: validators(&engine.stores, first + 1)? });
    }
    let storage = engine.storage();
    let first_stored = storage.first_block();
    if checkpoint.min(first) >= first_stored && checkpoint.saturating_sub(first) <= ANCESTORS_MAX {
        return Ok(link_checkpoint(&engine.stores, checkpoint, Some(first))?);
    }

    // The headers in between are not needed if the checkpoint names the validators that have certified the blocks.
    let obstacle = match storage.last_validator_change(checkpoint)? {
        _ if checkpoint < first_stored => format!("this node lacks the blocks before {first_stored}"),
        _ if offered.block.certificate.is_none() => "a development node's blocks have no certificates".to_owned(),
        Some(change) if change.number >= first => format!("the validators have changed in block {}", change.number),
        _ => return Ok(link_checkpoint(&engine.stores, checkpoint, None)?),
    };
    let hash = keccak256(&offered.block.header);
    Err(invalid(format!(
        "checkpoint: block {checkpoint} cannot prove this bill, because {obstacle}; choose block {first}, which has the \
         offer, as {first}:{hash}"
    )))
}

/// Proves some receipts with an agreement's offers or decisions, from their block or else from the node's record.
fn prove_transactions(
    engine: &Agreements,
    agreement: &Agreement,
    number: u64,
    transactions: BTreeSet<usize>,
) -> Result<BundleBlock> {
    let indexes = Vec::from_iter(transactions);
    let proved = prove_block(engine.storage(), number, &indexes);
    // The cache of recent blocks can still have a pruned one, but not its certificate.
    let first_block = engine.storage().first_block();
    if number >= first_block {
        return Ok(proved?);
    }
    let kept = agreement.kept(engine)?.blocks.get(&number).and_then(|it| it.proof.clone());
    let mut proof = kept.ok_or(AgreementError::NoHistory { first_block })?;
    proof.receipts.retain(|receipt| indexes.contains(&receipt.transaction_index.to::<usize>()));
    Ok(proof)
}

//! `pervade_getAgreementProof`, which returns the file with which an outsider checks one bill.
use super::{
    Evaluator,
    choice::Choice,
    decided::History,
    error::{Result, invalid},
    record::{offered, terms},
};
use crate::{
    api::Api,
    params::Arguments,
    proof_bundle::{link_checkpoint, prove_block, validator_changes},
};
use alloy_sol_types::SolValue;
use pervade_billing::proof::{BillFile, BillProof};
use pervade_contracts::agreements::merkle_proof;
use pervade_rpc_types::{BillQuery, PROOF_BUNDLE_VERSION, ProofBundle};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn proof(api: &Api, arguments: &Arguments<'_>) -> Result<BillFile> {
    let query: BillQuery = arguments.required(0)?;
    let Choice { agreement, annex, period, item } =
        Choice::of(api, arguments, &query, |agreement, index| index < agreement.state.decided)?;
    let terms = terms(api, &agreement.offer)?;
    let history = History { agreement: &agreement, evaluator: Evaluator::of(api, &agreement, &annex, &terms)? };
    let erased = || invalid("this node does not have the readings of the bill; they may have been erased");
    let evidence = history.decided(period, item)?.ok_or_else(erased)?.evidence;

    let (storage, record) = (api.storage(), agreement.record(period)?);
    let places = [
        Some(offered(api, agreement.id, &agreement.state)?).map(|it| (it.block, it.transaction)),
        record.decided.as_ref().map(|it| (it.block, it.transaction)),
        record.settled.as_ref().map(|it| (it.block, it.transaction)),
    ];
    let mut transactions = BTreeMap::<u64, BTreeSet<usize>>::new();
    for (block, transaction) in places.into_iter().flatten() {
        transactions.entry(block).or_default().insert(transaction);
    }
    let (first, last) = (agreement.state.offeredBlock, transactions.keys().next_back().copied().unwrap_or_default());
    let blocks = transactions.into_iter().map(|(number, all)| prove_block(storage, number, &Vec::from_iter(all)));
    let receipts = ProofBundle {
        version: PROOF_BUNDLE_VERSION,
        genesis_hash: api.spec().genesis_hash(),
        checkpoint: query.checkpoint.map(|number| link_checkpoint(api, number, Some(first))).transpose()?,
        validator_changes: validator_changes(storage, last)?,
        blocks: blocks.collect::<Result<_, _>>()?,
        ..ProofBundle::default()
    };
    let bill = BillProof {
        agreement: agreement.id,
        index: item,
        item: annex.items[item].abi_encode().into(),
        item_salt: annex.item_salt(item),
        item_proof: merkle_proof(&annex.leaves(), item),
        code: terms.code(),
        evidence,
        bill_proof: history.bills(period)?.proof(item),
        receipts,
    };
    Ok(BillFile { bill })
}

//! Builds proof bundles from an archive. The readings serve as the index of the receipts.
use crate::{
    Archive, ReadingQuery,
    blocks::{BlockReader, number_of},
    error::{Result, invalid, malformed},
    table::Row,
};
use alloy_consensus::ReceiptEnvelope;
use alloy_eips::Decodable2718;
use alloy_primitives::{B256, Bytes, U64, keccak256};
use pervade_contracts::ISemantics::Observed;
use pervade_rpc_types::{
    BundleBlock, BundleCheckpoint, BundleReceipt, BundleSelection, PROOF_BUNDLE_VERSION, ProofBundle, ThingName,
    prove_each,
};
use pervade_sinks::Event;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
    ops::ControlFlow,
    str::FromStr,
};

/// The size of the proofs after which a bundle ends with the current block.
const BUNDLE_BYTES: usize = 4 << 20;
/// The maximum number of blocks by which a proved block may precede the checkpoint, as on a node.
const ANCESTORS_MAX: u64 = 8_192;

/// A block that the verifier trusts, written as `NUMBER:HASH`.
#[derive(Debug, Clone, Copy)]
pub struct TrustedBlock {
    /// The block number.
    pub number: u64,
    /// The block hash.
    pub hash: B256,
}

impl FromStr for TrustedBlock {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse =
            |(number, hash): (&str, &str)| Some(Self { number: number.parse().ok()?, hash: hash.parse().ok()? });
        text.split_once(':').and_then(parse).ok_or("use NUMBER:HASH, as `pervade checkpoint` prints it")
    }
}

/// Links a bundle to a checkpoint, and checks that a verifier can reach each of its blocks.
pub(crate) async fn anchor(
    archive: &Archive,
    reader: &mut BlockReader<'_>,
    bundle: &mut ProofBundle,
    checkpoint: Option<TrustedBlock>,
) -> Result<()> {
    let trusted = checkpoint.map_or(0, |checkpoint| checkpoint.number);
    let mut first = trusted;
    for BundleBlock { block, .. } in &bundle.blocks {
        let number = number_of(block)?;
        first = first.min(number);
        if number > trusted && block.certificate.is_none() {
            return Err(invalid(format!("block {number} has no commit certificate; pass a later --checkpoint")));
        }
    }
    let Some(TrustedBlock { hash, .. }) = checkpoint else { return Ok(()) };
    if trusted - first > ANCESTORS_MAX {
        return Err(invalid(format!("--checkpoint: choose a block up to {}", first + ANCESTORS_MAX)));
    }
    let mut headers = Vec::new();
    for number in (first..=trusted).rev() {
        headers.push(reader.get(number).await?.certified.header.clone());
    }
    if headers.first().map(keccak256) != Some(hash) {
        return Err(invalid("--checkpoint: the archive has another block with this number"));
    }
    let manifests = archive.manifests();
    let change = manifests.iter().rev().find_map(|it| it.validator_changes.range(..=trusted).next_back());
    let validators = change.map(|(_, it)| &it.next_validators).or(manifests.first().map(|it| &it.validators));
    bundle.checkpoint = Some(BundleCheckpoint { headers, validators: validators.cloned().unwrap_or_default() });
    Ok(())
}

/// The places of the selected readings, and the names that they mention by their hashes.
#[derive(Default)]
struct Found {
    transactions: BTreeMap<u64, BTreeSet<usize>>,
    sources: BTreeSet<B256>,
    labels: BTreeMap<B256, String>,
    things: BTreeMap<B256, ThingName>,
}

impl Found {
    fn add(&mut self, events: &[Event], query: &ReadingQuery) -> Result<()> {
        for Row { event, source, reading } in events.iter().filter_map(Row::of) {
            self.transactions.entry(event.id.block).or_default().insert(event.id.transaction as usize);
            self.labels.extend(reading.field.iri.clone().map(|iri| (reading.field.property, iri)));
            if self.sources.insert(source.thing) {
                let namespace = reading.field.fleet.or(query.filter.owner.map(|owner| owner.into_word()));
                let name = namespace.zip(source.id.clone()).map(|(namespace, id)| ThingName { namespace, id });
                self.things.extend(name.map(|name| (name.identifier(), name)));
            }
        }
        match self.sources.len() > 1 && !query.filter.thing.is_empty() {
            true => Err(invalid("--thing: this is a fleet; name one of its devices")),
            false => Ok(()),
        }
    }
}

/// Returns the sources, subjects and properties of the selected readings in a receipt. Those of bound contracts are
/// decoded off chain, so a receipt can have none.
fn names_in(receipt: Option<&Bytes>, selection: &BundleSelection) -> Result<Vec<B256>> {
    let receipt = receipt.ok_or_else(|| malformed("a reading has no receipt"))?;
    let receipt = ReceiptEnvelope::decode_2718_exact(receipt).map_err(malformed)?;
    let mut names = Vec::new();
    for log in receipt.logs().iter().filter_map(Observed::from_log) {
        if selection.contains(log.source, log.subject, log.timeMs) {
            for value in log.observations() {
                names.extend([log.source, log.subject, value.property]);
            }
        }
    }
    Ok(names)
}

/// What the bundles of [`prove_readings`] contain.
#[derive(Debug, Default)]
pub struct WrittenProof {
    /// The number of blocks.
    pub blocks: usize,
    /// The other sources whose readings are in the same transactions.
    pub bystanders: BTreeSet<B256>,
}

/// Writes the bundles of a public thing or asset as `pervade readings prove` does.
///
/// # Errors
/// Returns an error if there are no such readings, or if a file that has them is missing or has been changed.
pub async fn prove_readings(
    archive: &Archive,
    query: &ReadingQuery,
    checkpoint: Option<TrustedBlock>,
    output: &mut dyn Write,
) -> Result<WrittenProof> {
    let filter = &query.filter;
    let mut found = Found::default();
    if filter.thing.len().max(filter.subject.len()) != 1 || !filter.property.is_empty() {
        return Err(invalid("a proof needs one --thing, one --subject or both, and no --property"));
    }

    query.scan(archive, |id| id.is_none(), |events| found.add(events, query).map(ControlFlow::Continue)).await?;
    let assets = filter.subject.iter().map(|asset| pervade_semantics::canonical(asset).into_owned());
    found.labels.extend(assets.map(|asset| (keccak256(&asset), asset)));
    let selection = BundleSelection {
        source: found.sources.first().copied().filter(|_| !filter.thing.is_empty()),
        subject: filter.without_things().subject.first().copied(),
        from_time_ms: query.from.map(U64::from),
        to_time_ms: query.to.map(U64::from),
    };

    // Each round writes one bundle, until no candidate transaction is left.
    let mut reader = BlockReader::new(archive);
    let mut ancestors = BlockReader::new(archive);
    let mut written = WrittenProof::default();
    loop {
        let mut blocks = Vec::new();
        let mut names = BTreeSet::new();
        let mut bytes = 0;
        let mut last = 0;
        while bytes < BUNDLE_BYTES
            && let Some((number, candidates)) = found.transactions.pop_first()
        {
            let block = reader.get(number).await?;
            let mut indexes = Vec::new();
            for index in candidates {
                let mentioned = names_in(block.receipts.get(index), &selection)?;
                indexes.extend((!mentioned.is_empty()).then_some(index));
                names.extend(mentioned);
            }
            if indexes.is_empty() {
                continue;
            }
            let proofs = prove_each(block.receipts.len(), &indexes, |index| Some(block.receipts.get(index)?.to_vec()));
            bytes += proofs.iter().flatten().chain(&block.certified.certificate).map(|it| it.len()).sum::<usize>();
            let receipts = indexes.into_iter().map(U64::from).zip(proofs);
            let receipts = receipts.map(|(transaction_index, proof)| BundleReceipt { transaction_index, proof });
            blocks.push(BundleBlock { block: block.certified.clone(), receipts: receipts.collect() });
            last = number;
            written.blocks += 1;
        }
        if blocks.is_empty() {
            return if written.blocks > 0 {
                Ok(written)
            } else {
                Err(invalid("the archive has no such provable readings"))
            };
        }

        let changes = archive.manifests().iter().flat_map(|it| it.validator_changes.range(..=last));
        let mut bundle = ProofBundle {
            version: PROOF_BUNDLE_VERSION,
            genesis_hash: archive.last()?.genesis_hash,
            selection,
            labels: names.iter().filter_map(|name| found.labels.get(name).cloned()).collect(),
            things: names.iter().filter_map(|name| found.things.get(name).cloned()).collect(),
            validator_changes: changes.map(|(_, change)| change.clone()).collect(),
            blocks,
            ..ProofBundle::default()
        };
        anchor(archive, &mut ancestors, &mut bundle, checkpoint).await?;
        written.bystanders.extend(pervade_proofs::bystanders(&bundle));
        writeln!(output, "{}", serde_json::to_string(&bundle).map_err(malformed)?)?;
    }
}

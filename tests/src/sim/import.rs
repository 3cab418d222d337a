//! Filling a node's empty disk from another node: with its exported chain, or with a snapshot.
use super::{coverage::Path, node::Node, oracle::Invariant, world::World};
use crate::trace;
use alloy_primitives::B256;
use eyre::{OptionExt, ensure};
use pervade_chainspec::ChainSpec;
use pervade_consensus::Verifier;
use pervade_node::{
    NodeError,
    ledger::{Importer, Ledger, Trust},
    shutdown::Shutdown,
    snapshot::{self, ImportTarget, SnapshotReader},
};
use pervade_storage::{MemoryDisk, Restore, Storage};
use std::sync::Arc;

/// Power losses in the import of one snapshot, at most.
const INTERRUPTIONS_MAX: u64 = 3;
/// Operations of the disk until one of them, at most: about those of a whole import.
const IMPORT_OPERATIONS_MAX: u64 = 30;

/// A node's disk, for production's import.
struct Target<'a>(&'a Node, &'a World);

impl ImportTarget for Target<'_> {
    fn restore(&self, block_hash: B256, state_root: B256) -> Result<Restore, NodeError> {
        Ok(Restore::open_in_memory(&self.0.disk, block_hash, state_root)?)
    }

    fn open(&self) -> Result<(Arc<ChainSpec>, Storage), NodeError> {
        Ok((self.1.genesis.spec.clone(), self.0.open_storage(self.1)?))
    }

    fn verifier(&self) -> Arc<dyn Verifier> {
        self.1.verifier()
    }
}

/// Gives the empty node at `place` an exported chain, a snapshot, or nothing.
pub(super) fn fill(nodes: &mut [Node], place: usize, world: &mut World) {
    let running = nodes.iter().filter(|node| node.is_honest()).filter_map(Node::storage);
    let Some(exporter) = running.max_by_key(|storage| storage.head().number()).cloned() else { return };
    // Somebody must keep the old blocks: all of the first validators do, but one.
    let validators = world.plan.validators;
    let may_skip = place >= validators || nodes[..validators].iter().all(|node| !node.began_with_snapshot);
    let has_state = exporter.written_state().is_ok_and(|number| number > 0);
    let filled = match world.random.below(3) {
        0 if exporter.first_block() == 0 => import_chain(&nodes[place], world, &exporter),
        1 if may_skip && has_state => import_snapshot(&mut nodes[place], world, &exporter),
        _ => Ok(()),
    };
    if let Err(error) = filled {
        world.oracle.violated(Invariant::HonestNodesWork, format!("the import at node {place}: {error}"));
    }
}

fn import_chain(node: &Node, world: &mut World, exporter: &Storage) -> eyre::Result<()> {
    let ledger = Ledger::open(world.genesis.spec.clone(), node.open_storage(world)?)?;
    let mut importer = Importer::new(ledger.clone(), Trust::Validators).with_verifier(world.verifier());
    let head = exporter.head().number();
    for number in 1..=head {
        let block = exporter.block(number)?.ok_or_eyre("a block is missing")?;
        importer.take(block, exporter.certificate(number)?.as_ref())?;
    }
    ledger.sync()?;
    world.coverage.hit(Path::ChainImported);
    trace!(world, "n{} imports the chain to block {head}", node.place);
    Ok(())
}

fn import_snapshot(node: &mut Node, world: &mut World, exporter: &Storage) -> eyre::Result<()> {
    let spec = world.genesis.spec.clone();
    let (summary, file) = snapshot::export(&spec, exporter, Vec::new(), "snapshot")?;
    trace!(world, "n{} imports a snapshot: {summary}", node.place);
    (node.disk, node.began_with_snapshot) = (MemoryDisk::default(), true);
    let import = |world: &World| {
        let reader = SnapshotReader::begin(&file[..], "snapshot", &spec.genesis_hash())?;
        snapshot::import(&spec, Target(node, world), reader, &Shutdown::default())
    };
    for _ in 0..world.random.below(INTERRUPTIONS_MAX + 1) {
        let fails_from = node.disk.operations() + world.random.below(IMPORT_OPERATIONS_MAX);
        node.disk.fail_from(fails_from);
        if let Err(error) = import(world) {
            ensure!(node.disk.operations() > fails_from, "it fails on a working disk: {error}");
            world.coverage.hit(Path::PowerLostInSnapshot);
        }
        node.disk.restart(world.random.index(node.disk.unsynced_writes() + 1));
    }
    import(world)?;
    // What an import has reported as done is durable.
    node.disk.restart(0);
    let storage = node.open_storage(world)?;
    ensure!(storage.head().hash == exporter.head().hash, "it ends at block {}", storage.head().number());
    let changes = |storage: &Storage| storage.validator_changes(1, summary.number, usize::MAX);
    ensure!(changes(&storage)? == changes(exporter)?, "it has other validator changes than the exporter");
    world.coverage.hit(Path::SnapshotImported);
    if !changes(&storage)?.is_empty() {
        world.coverage.hit(Path::SnapshotAfterChange);
    }
    Ok(())
}

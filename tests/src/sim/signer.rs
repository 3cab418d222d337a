//! [`RemoteSigner`]: a validator's key and signing record on a host of their own, and the link to it.
use super::{
    coverage::Path,
    disk::SharedFiles,
    keys::{VALIDATOR_KEYS, ValidatorKey},
    node::Node,
    oracle::Invariant,
    plan::Mutant,
    world::World,
};
use crate::trace;
use alloy_primitives::B256;
use bytes::Bytes;
use parking_lot::Mutex;
use pervade_consensus::{
    ChainIdentity, ConsensusError, ConsensusFiles, Event, MissingRecord, PublicKey, RecordingSigner, Signature,
    Statement, ValidatorSigner,
};
use std::{mem::take, sync::Arc};

/// Operations of a signer's disk until its power goes, at most.
const DOOMED_OPERATIONS_MAX: u64 = 8;
/// Of a thousand looks in a storm, those at which a signer that is down has been started again.
const RESTARTED_PER_MILLE: u64 = 500;

/// Production's [`RecordingSigner`] on a simulated disk. It outlives its node's process and disks.
pub(super) struct RemoteSigner {
    key: &'static ValidatorKey,
    chain: ChainIdentity,
    files: SharedFiles,
    process: Option<RecordingSigner>,
    /// The next signature is made and never arrives.
    loses_answer: bool,
    /// The node has asked in vain, and waits to hear that the signer is back.
    is_missed: bool,
    /// What the oracle and the coverage have not been told yet.
    signed: Vec<Statement>,
    met: Vec<Path>,
}

/// What a node's machine has of its signer.
pub(super) struct Link {
    pub(super) signer: Arc<Mutex<RemoteSigner>>,
    pub(super) files: Arc<Mutex<ConsensusFiles>>,
}

impl RemoteSigner {
    /// A running signer for the node at this place.
    pub(super) fn new(place: usize, world: &World) -> Self {
        let mut signer = Self {
            key: &VALIDATOR_KEYS[place],
            chain: world.chain,
            files: SharedFiles::new(world.plan.mutant == Some(Mutant::NoSync)),
            process: None,
            loses_answer: false,
            is_missed: false,
            signed: Vec::new(),
            met: Vec::new(),
        };
        signer.start(world, MissingRecord::Create { silent_through: 0 }).expect("an empty disk works");
        signer
    }

    fn start(&mut self, world: &World, missing: MissingRecord) -> Result<(), ConsensusError> {
        let (key, files) = (Box::new(world.scheme().signer(self.key)), Box::new(self.files.clone()));
        self.process = Some(RecordingSigner::open(key, self.chain, files, missing)?);
        Ok(())
    }

    /// Faults that were planned do not happen after all.
    pub(super) fn spare(&mut self) {
        self.loses_answer = false;
        self.files.fail_after(u64::MAX);
    }

    /// Shows the oracle every signature, whether the node got it or not.
    pub(super) fn report(&mut self, world: &mut World) {
        self.signed.drain(..).for_each(|statement| world.oracle.signer_signed(self.key.address, statement));
        self.met.drain(..).for_each(|path| world.coverage.hit(path));
    }

    /// `None`: no answer arrives.
    fn answer(&mut self, statement: &Statement, last: B256) -> Option<Result<Signature, ConsensusError>> {
        let answer = self.process.as_mut()?.sign(&statement.message(&self.chain), last);
        self.signed.extend(answer.is_ok().then_some(*statement));
        let (path, answer) = match answer {
            Ok(_) if take(&mut self.loses_answer) => (Path::SignerAnswerLost, None),
            Ok(_) => (Path::SignerSigned, Some(answer)),
            Err(ConsensusError::File { .. }) => {
                self.process = None;
                (Path::PowerLostInSigner, None)
            }
            Err(_) => (Path::SignerRefused, Some(answer)),
        };
        self.met.push(path);
        answer
    }
}

impl ValidatorSigner for Link {
    fn public_key(&self) -> PublicKey {
        self.signer.lock().key.public_key
    }

    fn sign(&mut self, statement: &Statement, _: B256, last: B256) -> Result<Signature, ConsensusError> {
        let mut signer = self.signer.lock();
        signer.answer(statement, last).unwrap_or_else(|| {
            signer.is_missed = true;
            Err(ConsensusError::SignerAway { reason: "no answer".into() })
        })
    }

    fn keeps_record(&self) -> bool {
        true
    }

    fn save(&mut self, height: u64, records: &[Bytes]) -> Result<(), ConsensusError> {
        self.files.lock().save(height, records)
    }
}

impl Node {
    /// Whether its remote signer has signed at the height that it is deciding.
    pub(super) fn has_signed_remotely(&self) -> bool {
        let signed = self.remote.as_ref().and_then(|signer| Some(signer.lock().process.as_ref()?.state().height));
        self.is_up() && signed == Some(self.height() + 1)
    }

    /// Something goes wrong with its signer, if it has one.
    pub(super) fn strike_signer(&self, world: &mut World) {
        let Some(mut signer) = self.remote.as_ref().map(|signer| signer.lock()) else { return };
        let fault = match world.random.below(3) {
            0 => {
                signer.process = None;
                world.coverage.hit(Path::SignerDown);
                "loses power"
            }
            1 => {
                signer.files.fail_after(world.random.below(DOOMED_OPERATIONS_MAX));
                "will lose power while it writes"
            }
            _ => {
                signer.loses_answer = true;
                "will lose an answer"
            }
        };
        trace!(world, "the signer of n{} {fault}", self.place);
    }

    /// Looks whether its signer is back, as a node does periodically, and tells the machine.
    pub(super) fn look_for_signer(&mut self, world: &mut World) {
        let Some(mut signer) = self.remote.as_ref().map(|signer| signer.lock()) else { return };
        if signer.process.is_none() && (!world.is_stormy || world.random.per_mille(RESTARTED_PER_MILLE)) {
            signer.files.lose_power(world.random.number());
            if let Err(error) = signer.start(world, MissingRecord::Refuse) {
                world.oracle.violated(Invariant::HonestNodesWork, format!("signer of node {}: {error}", self.place));
            }
        }
        let is_back = signer.process.is_some() && take(&mut signer.is_missed);
        drop(signer);
        let Some(process) = self.process.as_ref().filter(|_| is_back) else { return };
        trace!(world, "n{} has its signer back", self.place);
        world.coverage.hit(Path::SignerBack);
        let log = process.files.lock().read_log();
        match log {
            Ok(log) => self.handle(world, Event::SignerBack { log }),
            Err(error) => self.disk_failed(world, Path::PowerLostInConsensusFiles, &error),
        }
    }
}

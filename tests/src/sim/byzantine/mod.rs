//! Byzantine nodes. Each one runs the production state machine, with an [`Adversary`] between it and the network.
//!
//! An adversary has only its own key. It sees the messages that its node receives, and controls which messages each
//! peer gets. Adversaries encode messages independently of the production code, using [`wire`].
mod amnesia;
mod bad_signatures;
mod colluder;
mod equivocating_proposer;
mod equivocating_voter;
mod false_beneficiary;
mod future_rounds;
mod garbage;
mod invalid_state_root;
pub mod wire;
mod withheld_parts;

use super::{coverage::Coverage, keys::ValidatorKey, random::Random};
use alloy_primitives::B256;
use bytes::Bytes;
use pervade_consensus::{ChainIdentity, Signature, Signer, Topic, signing::digest};

/// The behavior of a Byzantine node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdversaryKind {
    /// Proposes two blocks in one round.
    EquivocatingProposer,
    /// Votes for two blocks in one step.
    EquivocatingVoter,
    /// Proposes blocks with an incorrect state root.
    InvalidStateRoot,
    /// Withholds block parts from some or all peers.
    WithheldParts,
    /// Corrupts its own signatures and forges those of other validators.
    BadSignatures,
    /// Forgets its signatures and its lock.
    Amnesia,
    /// Votes for future rounds and heights.
    FutureRounds,
    /// Sends malformed messages.
    Garbage,
    /// Proposes blocks that pay another validator.
    FalseBeneficiary,
    /// Sends a different block to each half of the nodes and votes for both, together with the other colluders.
    Colluder,
}

impl AdversaryKind {
    /// All kinds of adversaries.
    pub const ALL: [Self; 10] = [
        Self::EquivocatingProposer,
        Self::EquivocatingVoter,
        Self::InvalidStateRoot,
        Self::WithheldParts,
        Self::BadSignatures,
        Self::Amnesia,
        Self::FutureRounds,
        Self::Garbage,
        Self::FalseBeneficiary,
        Self::Colluder,
    ];

    /// Creates an adversary of this kind.
    pub fn adversary(self) -> Box<dyn Adversary> {
        match self {
            Self::EquivocatingProposer => Box::<equivocating_proposer::EquivocatingProposer>::default(),
            Self::EquivocatingVoter => Box::<equivocating_voter::EquivocatingVoter>::default(),
            Self::InvalidStateRoot => Box::new(invalid_state_root::InvalidStateRoot),
            Self::WithheldParts => Box::new(withheld_parts::WithheldParts),
            Self::BadSignatures => Box::<bad_signatures::BadSignatures>::default(),
            Self::Amnesia => Box::new(amnesia::Amnesia),
            Self::FutureRounds => Box::new(future_rounds::FutureRounds),
            Self::Garbage => Box::<garbage::Garbage>::default(),
            Self::FalseBeneficiary => Box::new(false_beneficiary::FalseBeneficiary),
            Self::Colluder => Box::<colluder::Colluder>::default(),
        }
    }
}

/// The resources available to an adversary.
pub struct AdversaryContext<'a> {
    /// The run's random number generator.
    pub random: &'a mut Random,
    /// The counters in which the adversary records its actions.
    pub coverage: &'a mut Coverage,
    /// The adversary's own key.
    pub key: &'a ValidatorKey,
    /// The signer for that key.
    pub signer: &'a dyn Signer,
    /// The chain identity that signatures commit to.
    pub chain: ChainIdentity,
    /// The number of nodes.
    pub nodes: usize,
    /// The ID of the adversary's node.
    pub own: usize,
    /// The IDs of all [`AdversaryKind::Colluder`] nodes.
    pub colluders: &'a [usize],
}

/// A message that an adversary sends.
#[derive(Debug, Clone)]
pub struct Outgoing {
    /// The recipient, or `None` for a broadcast.
    pub to: Option<usize>,
    /// The gossip topic.
    pub topic: Topic,
    /// The encoded message.
    pub bytes: Bytes,
}

impl Outgoing {
    /// Creates a message to all nodes.
    pub fn all(topic: Topic, bytes: impl Into<Bytes>) -> Self {
        Self { to: None, topic, bytes: bytes.into() }
    }

    /// Creates a message to one node.
    pub fn one(to: usize, topic: Topic, bytes: impl Into<Bytes>) -> Self {
        Self { to: Some(to), topic, bytes: bytes.into() }
    }
}

impl AdversaryContext<'_> {
    /// Signs a message with the adversary's key.
    pub fn sign(&self, message: &[u8]) -> Signature {
        self.signer.sign(digest(message))
    }

    /// Returns the IDs of the other nodes.
    pub fn others(&self) -> impl Iterator<Item = usize> + use<> {
        let own = self.own;
        (0..self.nodes).filter(move |node| *node != own)
    }

    /// Splits the other nodes into two random halves.
    pub fn halves(&mut self) -> (Vec<usize>, Vec<usize>) {
        let mut others: Vec<_> = self.others().collect();
        self.random.shuffle(&mut others);
        let second = others.split_off(others.len() / 2);
        (others, second)
    }
}

/// The hash and encoding of a block that an adversary can propose.
pub type Candidate = (B256, Bytes);

/// The kind of second block that an adversary requests on the same parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecondBlock {
    /// An empty block whose timestamp is one second later.
    Later,
    /// A block that pays the validator with the next node ID.
    PaysNextValidator,
}

/// An interceptor between a node's state machine and the network. The default methods behave like an honest node.
pub trait Adversary: Send {
    /// Returns the messages to send in place of one that the state machine publishes.
    fn publish(&mut self, _context: &mut AdversaryContext<'_>, topic: Topic, bytes: Bytes) -> Vec<Outgoing> {
        vec![Outgoing::all(topic, bytes)]
    }

    /// Returns the messages to send in reaction to a received message.
    fn on_message(&mut self, _context: &mut AdversaryContext<'_>, _topic: Topic, _bytes: &Bytes) -> Vec<Outgoing> {
        Vec::new()
    }

    /// Returns the kind of second block to build in the adversary's proposer slots, if any.
    fn second_block(&self) -> Option<SecondBlock> {
        None
    }

    /// Returns the block to propose in place of `built`. `other` is the requested second block.
    fn build(&mut self, _context: &mut AdversaryContext<'_>, built: Candidate, _other: Option<Candidate>) -> Candidate {
        built
    }

    /// Returns whether the node treats every block as valid, so that it votes for its own invalid blocks.
    fn accepts_any_block(&self) -> bool {
        false
    }

    /// Returns the response to send to a block request in place of `response`, or `None` to send nothing.
    fn respond(&mut self, _context: &mut AdversaryContext<'_>, response: Bytes) -> Option<Bytes> {
        Some(response)
    }

    /// Returns whether the node now discards its WAL and sign state. This is called after every decision.
    fn discards_state(&mut self, _context: &mut AdversaryContext<'_>) -> bool {
        false
    }
}

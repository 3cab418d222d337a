//! Request and response types of Pervade's JSON-RPC API.
//!
//! The server serializes these types, and the Rust SDK, the CLI and the gateway deserialize them, so the two sides cannot
//! drift apart. The methods are documented in `docs/reference/json-rpc.md`.
//!
//! # Invariants
//!
//! - Field and variant names are part of the public API. Renaming one changes the JSON on the wire.
//! - `U64` and `U256` fields are hex quantities in JSON, and plain integers are JSON numbers.
//! - Without the `serde` feature, the crate is `no_std` and contains only the proof types, which firmware verifies.
//!
//! # Non-goals
//!
//! This crate does not perform I/O or verify anything. Types that only the server uses stay in `pervade-rpc`.
#![cfg_attr(not(test), warn(unused_crate_dependencies))]
#![no_std]

extern crate alloc;

#[cfg(feature = "serde")]
mod aggregates;
#[cfg(feature = "serde")]
mod agreements;
#[cfg(feature = "serde")]
mod archive;
#[cfg(feature = "serde")]
mod bundle;
#[cfg(feature = "serde")]
mod capabilities;
#[cfg(feature = "serde")]
mod corrections;
#[cfg(feature = "serde")]
mod enums;
#[cfg(feature = "serde")]
mod event_id;
#[cfg(feature = "serde")]
mod events;
#[cfg(feature = "serde")]
mod explanation;
#[cfg(feature = "serde")]
mod gateway;
#[cfg(feature = "serde")]
mod governance;
#[cfg(feature = "serde")]
mod metering;
#[cfg(feature = "serde")]
mod observations;
#[cfg(feature = "serde")]
mod prepared;
#[cfg(feature = "serde")]
mod private;
mod proofs;
#[cfg(feature = "serde")]
mod protocol;
#[cfg(feature = "serde")]
mod relay;
#[cfg(feature = "schemars")]
pub mod schema;
#[cfg(feature = "serde")]
mod sentence;
#[cfg(feature = "serde")]
mod sinks;
#[cfg(feature = "serde")]
mod status;
#[cfg(feature = "serde")]
mod thing_actions;
#[cfg(feature = "serde")]
mod thing_settings;
#[cfg(feature = "serde")]
mod things;
#[cfg(feature = "trie")]
mod trie;

pub use proofs::{CertifiedHeader, ReceiptProof, ValidatorChange};
#[cfg(feature = "trie")]
pub use trie::prove_each;
#[cfg(feature = "serde")]
pub use {
    aggregates::{Aggregate, AggregatePage, MEAN_EXTRA_DIGITS},
    agreements::*,
    archive::{ARCHIVE_SINK, ArchiveBill, ArchiveBills, ArchiveBillsQuery, ArchiveBlocks},
    bundle::{
        BundleBlock, BundleCheckpoint, BundlePage, BundleReceipt, BundleRequest, BundleSelection,
        COUNTED_BUNDLE_VERSION, CountProof, PRIVATE_BUNDLE_VERSION, PROOF_BUNDLE_VERSION, PrivateProof, ProofBundle,
        ProvedBatch, ProvedDevice, ProvedLeaf, ProvedMessage, ThingName,
    },
    capabilities::{Capabilities, CapabilitiesHead, DeleteStrategy, Retention},
    corrections::{Correction, CorrectionChange, CorrectionFilter, CorrectionStatus},
    enums::{Aggregation, DeviceStatus, KeyType, RequestOperation, RequestStatus, TimeSource, TrustLevel},
    event_id::{BatchPosition, EventId},
    events::{
        BatchReadings, BlockEvents, CompactReading, EventDetail, EventFilter, EventKind, EventPage, KnownBlock,
        LoggedEvent, ReadingField, ReadingKind, ReadingView, SparedDays,
    },
    explanation::{
        ExplainTarget, ExplainedTrigger, IntakeStatus, PathExplanation, PathStage, REPLAY_DESCRIPTION, StageProblem,
    },
    gateway::{
        AttemptFailure, GatewayContact, GatewayStatus, GatewayStreams, HoldReason, JournalStatus, MessageRejection,
        SharedSource, SourceState, SourceStatus, StreamStatus, SubscriptionError, TenantStatus, WaitingDevice,
    },
    governance::{
        GovernanceChange, GovernanceProposal, NodeRemovalRequest, ProposalFilter, ProposalPage, ProposalRequest,
        ProposalStage, ProposalVoter, VoteRequest,
    },
    metering::{ConsumptionPage, ConsumptionSeries, CustomerDevice, PeriodConsumption},
    observations::{
        GapReason, HistoryFilter, HistoryGap, HistoryStart, ObservationEntry, ObservationPage, ObservedValue,
        RetainedHistory, SourceLog,
    },
    prepared::{Objection, PreparedAction},
    private::{
        PRIVATE_SUBMISSION_BYTES_MAX, PendingPrivateErasure, PrivateBatchHeader, PrivateDefinition,
        PrivateKeyEnrollment, PrivateReader, PrivateStaging, PrivateStatus, PrivateStreamStatus, PrivateSubmission,
    },
    protocol::{ProtocolStatus, ScheduledUpgrade, UpgradeReadiness},
    relay::{RelayedMessage, SignedStreamMessage},
    sentence::{Part, PartValue, Phrase, Sentence},
    sinks::{SINK_NAME_BYTES_MAX, SinkProblem, SinkReport, SinkStatus, check_sink_name},
    status::{
        ChainTimeAhead, ClusterStatus, JoinStatus, NodeStatus, PeerStatus, ProposerStatus, StallStatus,
        ValidatorStatus, ValidatorsResponse,
    },
    thing_actions::*,
    thing_settings::*,
    things::{
        CommandedDevice, ContentRange, RegisteredThing, RequestPage, ThingPage, ThingRequest, ThingSummary,
        TypedDataDomain,
    },
};

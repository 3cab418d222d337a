//! The types of `pervade_explain`.
use crate::Sentence;
use alloc::{
    string::{String, ToString},
    vec::Vec,
};
use alloy_primitives::{B256, U256};
use serde::{Deserialize, Serialize};

/// The start of the `description` of a mapping with which dead letters are replayed. The original mapping's ID follows.
pub const REPLAY_DESCRIPTION: &str = "pervade:replay of ";

/// The parameter of `pervade_explain`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ExplainTarget {
    /// A thing, a fleet or one of its devices.
    Thing(B256),
    /// A trigger.
    Trigger(U256),
    /// A request.
    Request(U256),
}

/// The stages between a device and a contract, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PathExplanation {
    /// The stages that apply. Only the first one that fails has a problem.
    pub stages: Vec<PathStage>,
    /// The reasons why the readings may be wrong or incomplete even if no stage fails, such as a wrong clock.
    pub warnings: Vec<String>,
    /// `warnings` as typed parts.
    #[serde(default)]
    pub warnings_parts: Vec<Sentence>,
    /// Further findings, and the reasons why counts are unknown.
    pub notes: Vec<String>,
    /// `notes` as typed parts.
    #[serde(default)]
    pub notes_parts: Vec<Sentence>,
    /// The triggers that were examined, newest first, each with its own findings.
    #[serde(default)]
    pub triggers: Vec<ExplainedTrigger>,
}

/// What is wrong with one trigger, whether or not an earlier stage fails.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct ExplainedTrigger {
    /// The trigger's number.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Quantity"))]
    pub id: U256,
    /// The faults that its owner must fix. Waiting for a reading or for its condition is none.
    pub problems: Vec<StageProblem>,
    /// What it has missed, and funds that will soon run out.
    pub warnings: Vec<String>,
}

/// One stage of a `PathExplanation`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct PathStage {
    /// `connected`, `received`, `decoded`, `committed`, `matched`, `fired` or `delivered`.
    pub name: String,
    /// The number of items that have passed the stage, if the node knows it.
    pub count: Option<u64>,
    /// The items that are counted, as a phrase that follows the number.
    pub counted: String,
    /// The failure, if this is the first stage that fails.
    pub problem: Option<StageProblem>,
}

/// The failure of a `PathStage`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct StageProblem {
    /// The cause.
    pub reason: String,
    /// `reason` as typed parts.
    #[serde(default)]
    pub reason_parts: Sentence,
    /// The next step.
    pub fix: String,
    /// `fix` as typed parts.
    #[serde(default)]
    pub fix_parts: Sentence,
}

impl StageProblem {
    /// Returns a cause with its next step.
    pub fn new(reason: Sentence, fix: Sentence) -> Self {
        Self { reason: reason.to_string(), reason_parts: reason, fix: fix.to_string(), fix_parts: fix }
    }
}

/// A gateway's counts of the messages of one thing or fleet, since the gateway started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct IntakeStatus {
    /// The number of messages, without recognized redeliveries.
    pub received: u64,
    /// The number of those that yield no reading or cannot be published.
    #[serde(skip_serializing_if = "is_default")]
    pub failed: u64,
    /// The reason why the latest message failed, or an empty string if it did not.
    #[serde(skip_serializing_if = "is_default")]
    pub problem: String,
    /// The number of stored dead letters, including those from before the start.
    #[serde(skip_serializing_if = "is_default")]
    pub dead_letters: u64,
    /// The number of dead letters that were deleted for lack of space.
    #[serde(skip_serializing_if = "is_default")]
    pub evicted: u64,
    /// The number of dead letters that were replayed.
    #[serde(skip_serializing_if = "is_default")]
    pub replayed: u64,
    /// The `untilMs` of the last replay that has finished.
    #[serde(skip_serializing_if = "is_default")]
    pub replayed_until_ms: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

//! The inputs and outputs that the model and the precompile have in common.
use alloy_primitives::{B256, I256, U256, keccak256};
use pervade_contracts::{
    ISemantics::ValueKind,
    IThings::{Firing, Trigger, TriggerStatus, TrustLevel},
};
use std::sync::LazyLock;

/// The identifiers in the world that every history starts from.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ids {
    /// Whether their chain has version 3, which loses firings when funds run out. `things/triggers/histories.rs` checks
    /// later versions without funds.
    pub is_version_3: bool,
    /// Two things outside the fleet. Only the first one has a key.
    pub things: [B256; 2],
    pub fleet: B256,
    pub instances: [B256; 2],
    pub mappings: [Mapping; 2],
}

/// A mapping with the rules of [`Rule::ALL`].
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Mapping {
    pub id: B256,
    pub model: B256,
    /// Whether an implausible timestamp is replaced by the message's time. Otherwise its value is rejected.
    pub falls_back: bool,
}

/// The number of seconds by which the mappings allow a timestamp to differ from the message's time.
pub const TOLERANCE_SECONDS: u64 = 3_600;

/// A rule of the mappings. A message's readings are produced in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    Temperature,
    /// A temperature without a timestamp.
    PlainTemperature,
    Door,
    Position,
    Label,
}

impl Rule {
    pub const ALL: [Self; 5] = [Self::Temperature, Self::PlainTemperature, Self::Door, Self::Position, Self::Label];

    pub fn iri(self) -> &'static str {
        ["urn:temperature", "urn:temperature", "urn:door", "urn:position", "urn:label"][self as usize]
    }

    pub fn property(self) -> B256 {
        static PROPERTIES: LazyLock<[B256; 5]> = LazyLock::new(|| Rule::ALL.map(|rule| keccak256(rule.iri())));
        PROPERTIES[self as usize]
    }

    pub fn kind(self) -> ValueKind {
        [ValueKind::Number, ValueKind::Number, ValueKind::Bool, ValueKind::Position, ValueKind::Text][self as usize]
    }

    pub fn exponent(self) -> i8 {
        [-2, -2, 0, -7, 0][self as usize]
    }
}

/// A point in units of 1e-7 degrees.
#[derive(Debug, Clone, Copy)]
pub struct Point {
    pub latitude: i64,
    pub longitude: i64,
}

impl Point {
    pub fn pack(self) -> I256 {
        let half = |degrees: i64| U256::from(i128::from(degrees).cast_unsigned());
        I256::from_raw((half(self.latitude) << 128) | half(self.longitude))
    }

    pub fn unpack(packed: I256) -> Self {
        let limbs = packed.into_limbs();
        Self { latitude: limbs[2].cast_signed(), longitude: limbs[0].cast_signed() }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Reading {
    pub rule: Rule,
    pub subject: B256,
    pub value: I256,
    pub timestamp_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Content {
    Mapped(Mapping),
    Unmapped,
    DeathCertificate,
}

#[derive(Debug, Clone)]
pub struct Message {
    pub thing: B256,
    pub content: Content,
    pub trust: TrustLevel,
    pub time_ms: u64,
    pub readings: Vec<Reading>,
}

impl Message {
    pub fn mapping(&self) -> Mapping {
        match self.content {
            Content::Mapped(mapping) => mapping,
            Content::Unmapped => Mapping::default(),
            Content::DeathCertificate => Mapping { id: B256::with_last_byte(1), ..Mapping::default() },
        }
    }

    /// Applies the mapping's policy for implausible timestamps. Returns `None` if the chain rejects the message.
    pub fn accepted_readings(&self) -> Option<Vec<Reading>> {
        let accept = |reading: &Reading| match reading.timestamp_ms {
            Some(time) if time.abs_diff(self.time_ms) > TOLERANCE_SECONDS * 1_000 => {
                self.mapping().falls_back.then_some(Reading { timestamp_ms: None, ..*reading })
            }
            _ => Some(*reading),
        };
        let accepted: Vec<_> = self.readings.iter().filter_map(accept).collect();
        (self.readings.is_empty() || !accepted.is_empty()).then_some(accepted)
    }
}

/// An intervention by an owner. Triggers are identified by their index, and each has its own owner.
#[derive(Debug, Clone, Copy)]
pub enum Intervention {
    /// The trigger's owner withdraws its free balance.
    Drain(usize),
    /// The thing's owner revokes the grant.
    Revoke(usize),
    /// The trigger gets funds and its grant, and is resumed if it is suspended.
    Restore(usize),
    /// The thing's owner deletes the trigger.
    Delete(usize),
    /// The owner changes the gateways of a thing outside the fleet.
    Reconfigure(B256),
    /// An instance gets its own grant for the owner of a fleet trigger.
    GrantOnInstance { trigger: usize, instance: B256, may_watch: bool },
}

/// One step of a history after it has been split into messages, transactions and blocks.
#[derive(Debug, Clone)]
pub enum Operation {
    Publish(Vec<Message>),
    Intervene(Intervention),
    /// Ends the block, and starts the next one after this many seconds.
    NextBlock(u64),
}

impl Operation {
    /// Returns whether an accepted reading is dated more than 30 seconds after its message.
    pub fn has_future_reading(&self) -> bool {
        let Self::Publish(messages) = self else { return false };
        messages.iter().any(|message| {
            let mut readings = message.accepted_readings().into_iter().flatten();
            readings.any(|it| it.timestamp_ms.is_some_and(|time_ms| time_ms > message.time_ms + 30_000))
        })
    }
}

/// The triggers of a history, which are created in the block before its first operation.
#[derive(Debug, Clone)]
pub struct Setup {
    pub triggers: Vec<Trigger>,
    /// Whether the triggers are private. Only the model reads this.
    pub is_private: bool,
}

/// A call of a trigger's action.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    /// The number of blocks that had ended before.
    pub block: usize,
    pub firing: Firing,
}

/// Everything that a trigger's owner can observe.
#[derive(Debug, Clone, PartialEq)]
pub struct Outcome {
    pub calls: Vec<Call>,
    pub status: TriggerStatus,
    pub firings: u64,
}

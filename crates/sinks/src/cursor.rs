//! The durable position of a sink.
use crate::EventId;
use std::{collections::BTreeMap, fmt, str::FromStr};

/// The events that have been delivered. As text, it is `next`, followed by ` MEMBER@EVENT` for each delayed member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The position before which all events have been delivered, except for the delayed ones.
    pub next: EventId,
    /// The members whose private readings have only been delivered up to an earlier position.
    pub delayed: BTreeMap<u32, EventId>,
}

impl Cursor {
    /// Returns the first block that has not been delivered completely.
    pub(crate) fn first_block(&self) -> u64 {
        self.delayed.values().fold(self.next.block, |block, from| block.min(from.block))
    }
}

impl From<EventId> for Cursor {
    fn from(next: EventId) -> Self {
        Self { next, delayed: BTreeMap::new() }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.next)?;
        self.delayed.iter().try_for_each(|(owner, from)| write!(formatter, " {owner}@{from}"))
    }
}

impl FromStr for Cursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split(' ');
        let next = parts.next().unwrap_or_default().parse()?;
        let delayed = parts.map(|part| {
            let parsed = part.split_once('@').and_then(|(owner, from)| owner.parse().ok().zip(from.parse().ok()));
            parsed.ok_or_else(|| format!("`{part}` does not have the form MEMBER@EVENT"))
        });
        Ok(Self { next, delayed: delayed.collect::<Result<_, _>>()? })
    }
}

//! The durable position of a sink.
use crate::EventId;
use alloy_primitives::{B256, U64};
use pervade_rpc_types::KnownBlock;
use std::{collections::BTreeMap, fmt, str::FromStr};

/// The maximum number of one member's streams that wait separately. Its other streams then wait together, so that it
/// cannot grow the cursor beyond the size of a request, which would stop every member's events.
pub(crate) const DELAYED_STREAMS_MAX: usize = 1_024;

/// Readings that have a position of their own: private ones of which a batch was missing or slow to read, or those that a
/// correction has decoded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Backlog {
    /// The member that owns them.
    pub owner: u32,
    /// Their stream, or `None` for all of the member's streams that have no backlog of their own.
    pub stream: Option<B256>,
    /// The correction whose readings they are. Such a backlog has the owner 0, which is no member, and no stream.
    pub correction: Option<u64>,
}

impl Backlog {
    pub(crate) const fn private(owner: u32, stream: Option<B256>) -> Self {
        Self { owner, stream, correction: None }
    }

    pub(crate) const fn of_correction(id: u64) -> Self {
        Self { owner: 0, stream: None, correction: Some(id) }
    }

    const fn of_owner(self) -> Self {
        Self { stream: None, ..self }
    }
}

/// The events that have been delivered.
///
/// As text, it is `next`, followed by ` #NUMBER:HASH` for the last block, and ` MEMBER[:STREAM]@EVENT` or
/// ` cCORRECTION@EVENT` for each backlog.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The position before which all events have been delivered, except for the delayed ones.
    pub next: EventId,
    /// The last block that has been read, by which a node notices that the events came from another history.
    pub last_block: Option<KnownBlock>,
    /// The readings that have only been delivered up to an earlier position.
    pub delayed: BTreeMap<Backlog, EventId>,
}

impl Cursor {
    /// Leaves a stream or an owner behind at the current position.
    pub(crate) fn delay(&mut self, backlog: Backlog) {
        let backlog = if self.is_full(backlog.owner) { backlog.of_owner() } else { backlog };
        self.delayed.insert(backlog, self.next);
    }

    /// Leaves a stream behind at the position of its owner's backlog, which can then go on. Returns whether it did.
    pub(crate) fn split_off(&mut self, stream: Backlog) -> bool {
        let from = self.delayed.get(&stream.of_owner()).copied();
        let from = from.filter(|_| !self.is_full(stream.owner) && !self.delayed.contains_key(&stream));
        self.delayed.extend(from.map(|from| (stream, from)));
        from.is_some()
    }

    fn is_full(&self, owner: u32) -> bool {
        self.delayed.keys().filter(|known| known.owner == owner && known.stream.is_some()).count()
            >= DELAYED_STREAMS_MAX
    }

    /// Returns whether reading a backlog can change the cursor, given the last blocks of the streams that are stalled.
    pub(crate) fn can_move(&self, backlog: Backlog, from: EventId, stalled: &BTreeMap<B256, u64>) -> bool {
        backlog.stream.is_none_or(|stream| {
            stalled.get(&stream).is_none_or(|last| from.block <= *last)
                && (from < self.next || !self.delayed.contains_key(&backlog.of_owner()))
        })
    }

    /// Moves a backlog forward, and removes it once it has caught up.
    pub(crate) fn catch_up(&mut self, backlog: Backlog, next: EventId) {
        // Without its own position, a stream would be delivered again from that of its owner.
        if next < self.next || (backlog.stream.is_some() && self.delayed.contains_key(&backlog.of_owner())) {
            self.delayed.insert(backlog, next.min(self.next));
        } else {
            self.delayed.remove(&backlog);
        }
    }

    /// Returns the first block that has not been delivered completely. A correction only needs the blocks that a node has.
    pub fn first_block(&self) -> u64 {
        let private = self.delayed.iter().filter(|(backlog, _)| backlog.correction.is_none());
        private.fold(self.next.block, |block, (_, from)| block.min(from.block))
    }

    /// Returns whether everything up to a block has been delivered.
    pub(crate) fn is_past(&self, block: u64) -> bool {
        self.first_block() > block && self.delayed.keys().all(|backlog| backlog.correction.is_none())
    }

    /// Checks a stored cursor for damage that would skip events, because one in a database or from release 0.4.0 has no
    /// checksum. It names its block twice, and the node checks the hash of `last_block`. The operator has asked to skip
    /// everything before `wanted_start`.
    ///
    /// # Errors
    /// Returns what is wrong.
    pub(crate) fn check(&self, head: u64, wanted_start: EventId) -> Result<(), String> {
        let next = self.next;
        if let Some(from) = self.delayed.values().find(|from| **from > next) {
            return Err(format!("its delayed readings start at {from}, which is after its position {next}"));
        }
        if next <= wanted_start {
            return Ok(());
        }

        let last = self.last_block.map_or(head, |last| last.number.to::<u64>());
        if next <= EventId::start_of(last.saturating_add(1)) {
            return Ok(());
        }
        let what = if self.last_block.is_some() { "the last block that the sink has read" } else { "the node's head" };
        Err(format!("its position {next} is past block {last}, which is {what}"))
    }
}

impl From<EventId> for Cursor {
    fn from(next: EventId) -> Self {
        Self { next, ..Self::default() }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.next)?;
        if let Some(KnownBlock { number, hash }) = self.last_block {
            write!(formatter, " #{number}:{hash}")?;
        }
        self.delayed.iter().try_for_each(|(Backlog { owner, stream, correction }, from)| match (correction, stream) {
            (Some(id), _) => write!(formatter, " c{id}@{from}"),
            (None, Some(stream)) => write!(formatter, " {owner}:{stream}@{from}"),
            (None, None) => write!(formatter, " {owner}@{from}"),
        })
    }
}

impl FromStr for Cursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split(' ').peekable();
        let next = parts.next().unwrap_or_default().parse()?;
        let last_block = parts.next_if(|part| part.starts_with('#')).map(parse_block).transpose()?;
        let delayed = parts.map(|part| {
            let parsed = part.split_once('@').and_then(|(backlog, from)| {
                if let Some(id) = backlog.strip_prefix('c') {
                    return Some((Backlog::of_correction(id.parse().ok()?), from.parse().ok()?));
                }
                let mut names = backlog.splitn(2, ':');
                let owner = names.next()?.parse().ok()?;
                let stream = names.next().map(str::parse).transpose().ok()?;
                Some((Backlog::private(owner, stream), from.parse().ok()?))
            });
            parsed.ok_or_else(|| format!("`{part}` does not have the form MEMBER[:STREAM]@EVENT"))
        });
        Ok(Self { next, last_block, delayed: delayed.collect::<Result<_, _>>()? })
    }
}

fn parse_block(part: &str) -> Result<KnownBlock, String> {
    let fields = part.trim_start_matches('#').split_once(':');
    let parsed = fields.and_then(|(number, hash)| number.parse::<u64>().ok().zip(hash.parse::<B256>().ok()));
    let (number, hash) = parsed.ok_or_else(|| format!("`{part}` does not have the form #NUMBER:HASH"))?;
    Ok(KnownBlock { number: U64::from(number), hash })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_flipped_bit_moves_a_cursor_forward_unnoticed() {
        let last_block = Some(KnownBlock { number: U64::from(11), hash: B256::repeat_byte(4) });
        let cursor = Cursor { last_block, ..EventId::start_of(12).into() };
        let text = cursor.to_string();
        // The head is far ahead, so only the cursor's own last block can show the damage.
        let check = |cursor: &Cursor| cursor.check(u64::MAX, EventId::default());
        assert_eq!(check(&cursor), Ok(()));

        let mut forward = 0;
        for bit in 0..text.len() * 8 {
            let mut bytes = text.clone().into_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let Ok(damaged) = String::from_utf8_lossy(&bytes).parse::<Cursor>() else { continue };
            if damaged.next > cursor.next {
                assert!(check(&damaged).is_err(), "{damaged}");
                forward += 1;
            }
        }
        assert!(forward > 0);
    }

    #[test]
    fn cursor_may_pass_its_last_block_or_the_head_only_on_request() {
        let at = EventId::start_of;
        let last_block = Some(KnownBlock { number: U64::from(11), hash: B256::ZERO });
        let skipped = Cursor { last_block, ..at(20).into() };
        assert_eq!([19, 20].map(|block| skipped.check(30, at(block)).is_ok()), [false, true]);
        assert_eq!([18, 19].map(|head| Cursor::from(at(20)).check(head, at(0)).is_ok()), [false, true]);

        // A node that is catching up is no damage.
        let mut cursor = Cursor { last_block, ..at(12).into() };
        assert_eq!(cursor.check(3, at(0)), Ok(()));
        cursor.delayed.insert(Backlog::private(1, None), at(13));
        assert!(cursor.check(30, at(0)).is_err());
    }
}

//! [`OrderedSet`]: a set of integers with successor and predecessor queries at a cost that is independent of its size.
//!
//! ```text
//! level 2   {    5}                       each node is a bitmap of 256 bits
//!                │
//! level 1   {2}  {0        7}             bit n of a node: child n is not empty
//!            │    │        │
//! level 0   {9}  {3, 200}  {0}            bit n of a leaf: the number is in the set
//!
//!           numbers 0x000209, 0x050003, 0x0500c8, 0x050700
//! ```
//!
//! On level `l`, a number belongs to node `number >> 8 * (l + 1)`, which is stored at `mapping(l << 64 | node)`. An
//! insertion or removal writes a leaf, and writes a parent only if its child becomes non-empty or empty. A search
//! ascends until it finds a neighbor and then descends to it. Every operation therefore accesses at most two slots per
//! level.
//!
//! The first node of each level has no bit in its parent, so a search from above always reads it. This keeps small sets
//! cheap: numbers below 256 need only a leaf, and numbers below 65,536 need two levels.
//!
//! A set that starts full stores the complement of each bitmap, so nothing is written until a number is removed.
use super::{Result, load, store};
use crate::Frame;
use alloy_primitives::U256;

/// The number of bits of a number that each level consumes.
const LEVEL_BITS: u32 = 8;

/// An ordered set that is stored in a Solidity mapping.
#[derive(Debug, Clone, Copy)]
pub(super) struct OrderedSet {
    /// The slot of the mapping.
    slot: U256,
    /// The number of levels. A member has at most eight bits per level.
    levels: u32,
    starts_full: bool,
}

impl OrderedSet {
    /// Returns a set that is initially empty.
    pub(super) const fn empty(slot: U256, levels: u32) -> Self {
        Self { slot, levels, starts_full: false }
    }

    /// Returns a set that initially contains every number.
    pub(super) const fn full(slot: U256, levels: u32) -> Self {
        Self { slot, levels, starts_full: true }
    }

    /// Adds a number to an initially empty set. Adding an existing member has no effect.
    pub(super) fn insert(&self, frame: &mut Frame<'_>, number: u64) -> Result<()> {
        for level in 0..self.levels {
            let slot = self.slot_of(frame, level, node(level, number))?;
            let bits = load(frame, slot)?;
            let with = bits | bit(level, number);
            if with != bits {
                store(frame, slot, with)?;
            }
            if !bits.is_zero() || node(level, number) == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Removes a number, which must be a member.
    pub(super) fn remove(&self, frame: &mut Frame<'_>, number: u64) -> Result<()> {
        for level in 0..self.levels {
            let slot = self.slot_of(frame, level, node(level, number))?;
            let without = self.members(load(frame, slot)?) & !bit(level, number);
            store(frame, slot, self.members(without))?;
            if !without.is_zero() || (!self.starts_full && node(level, number) == 0) {
                break;
            }
        }
        Ok(())
    }

    /// Iterates in ascending order over the members from `from` to `last`, inclusive.
    pub(super) const fn upwards(self, from: u64, last: u64) -> SetIter {
        SetIter { set: self, direction: Direction::Above, at: Some(from), last, leaf: None }
    }

    /// Iterates in descending order over the members from `from` to `last`, inclusive.
    pub(super) const fn downwards(self, from: u64, last: u64) -> SetIter {
        SetIter { set: self, direction: Direction::Below, at: Some(from), last, leaf: None }
    }

    /// Converts between a stored word and its bitmap of members, in either direction.
    fn members(&self, word: U256) -> U256 {
        if self.starts_full { !word } else { word }
    }

    fn slot_of(&self, frame: &mut Frame<'_>, level: u32, node: u64) -> Result<U256> {
        frame.mapping_of(self.slot, U256::from_limbs([node, u64::from(level), 0, 0]))
    }
}

/// An iterator over a set. It caches the current leaf, so nearby members cost one read.
#[derive(Debug, Clone, Copy)]
pub(super) struct SetIter {
    set: OrderedSet,
    direction: Direction,
    /// The number at which the search resumes.
    at: Option<u64>,
    last: u64,
    /// The node number and bitmap of the most recently read leaf.
    leaf: Option<(u64, U256)>,
}

impl SetIter {
    /// Returns the next member.
    pub(super) fn next(&mut self, frame: &mut Frame<'_>) -> Result<Option<u64>> {
        let Some(from) = self.at.filter(|from| !self.is_past_end(*from)) else { return Ok(None) };
        let found = self.search(frame, from)?.filter(|number| !self.is_past_end(*number));
        self.at = found.and_then(|number| match self.direction {
            Direction::Above => number.checked_add(1),
            Direction::Below => number.checked_sub(1),
        });
        Ok(found)
    }

    /// Returns whether a number lies beyond the end of the range.
    fn is_past_end(&self, number: u64) -> bool {
        if self.direction == Direction::Above { number > self.last } else { number < self.last }
    }

    fn search(&mut self, frame: &mut Frame<'_>, from: u64) -> Result<Option<u64>> {
        for level in 0..self.set.levels {
            let at = node(level, from);
            let bits = self.bits(frame, level, at)?;
            // Above the leaves, the child that contains `from` has already been searched.
            let child = position(level, from);
            let first = if level == 0 { Some(child) } else { self.direction.beyond(child) };
            if let Some(found) = first.and_then(|first| self.direction.nearest(bits, first)) {
                return self.descend(frame, level, join(at, found)).map(Some);
            }
            if at == node(level, self.last) {
                return if self.direction == Direction::Below && at == 0 {
                    self.first_nodes(frame, level)
                } else {
                    Ok(None)
                };
            }
        }
        Ok(None)
    }

    /// Returns the largest member in the first nodes of the levels below `level`. No parent has a bit for these nodes.
    fn first_nodes(&mut self, frame: &mut Frame<'_>, level: u32) -> Result<Option<u64>> {
        if self.set.starts_full {
            return Ok(None);
        }
        for below in (0..level).rev() {
            let bits = self.bits(frame, below, 0)?;
            if let Some(found) = self.direction.nearest(bits, self.direction.edge()) {
                return self.descend(frame, below, join(0, found)).map(Some);
            }
        }
        Ok(None)
    }

    /// Descends from a child of a node on `level` to its first member in the direction of iteration.
    fn descend(&mut self, frame: &mut Frame<'_>, level: u32, child: u64) -> Result<u64> {
        let mut path = child;
        for below in (0..level).rev() {
            // A child whose bit is set is never empty.
            let bits = self.bits(frame, below, path)?;
            path = join(path, self.direction.nearest(bits, self.direction.edge()).unwrap_or_default());
        }
        Ok(path)
    }

    fn bits(&mut self, frame: &mut Frame<'_>, level: u32, node: u64) -> Result<U256> {
        if let Some((_, bits)) = self.leaf.filter(|(known, _)| level == 0 && *known == node) {
            return Ok(bits);
        }
        let slot = self.set.slot_of(frame, level, node)?;
        let bits = self.set.members(load(frame, slot)?);
        if level == 0 {
            self.leaf = Some((node, bits));
        }
        Ok(bits)
    }
}

/// The direction of a search.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Direction {
    Above,
    Below,
}

impl Direction {
    /// Returns the nearest set bit at or beyond `position` in this direction.
    fn nearest(self, bits: U256, position: usize) -> Option<usize> {
        let there = match self {
            Self::Above => bits & U256::MAX.wrapping_shl(position),
            Self::Below => bits & U256::MAX.wrapping_shr(255usize.saturating_sub(position)),
        };
        match (there.is_zero(), self) {
            (true, _) => None,
            (false, Self::Above) => Some(there.trailing_zeros()),
            (false, Self::Below) => Some(there.bit_len().saturating_sub(1)),
        }
    }

    /// Returns the next bit position in this direction.
    fn beyond(self, position: usize) -> Option<usize> {
        match self {
            Self::Above => position.checked_add(1).filter(|position| *position < 256),
            Self::Below => position.checked_sub(1),
        }
    }

    /// Returns the bit position at which a search in this direction starts.
    fn edge(self) -> usize {
        if self == Self::Above { 0 } else { 255 }
    }
}

/// Drops the low bits of a number that the given number of levels consume.
fn shifted(number: u64, levels: u32) -> u64 {
    number.checked_shr(levels.saturating_mul(LEVEL_BITS)).unwrap_or_default()
}

/// Returns the node that contains a number on a level.
fn node(level: u32, number: u64) -> u64 {
    shifted(number, level.saturating_add(1))
}

/// Returns the position of a number's bit within its node on a level.
fn position(level: u32, number: u64) -> usize {
    usize::try_from(shifted(number, level) & 0xff).unwrap_or_default()
}

fn bit(level: u32, number: u64) -> U256 {
    U256::ONE.wrapping_shl(position(level, number))
}

/// Returns the node number of a child.
fn join(node: u64, child: usize) -> u64 {
    node.wrapping_shl(LEVEL_BITS) | u64::try_from(child).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory_host::MemoryHost;
    use pervade_chainspec::{PervadeConfig, params::CONTRACT_DATABASE_ADDRESS};
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn numbers() -> impl Strategy<Value = u64> {
        prop_oneof![0u64..600, 65_000u64..66_200, (0u32..32).prop_map(|bit| 1 << bit), 0u64..1 << 32]
    }

    proptest! {
        #[test]
        fn neighbors_match_a_btree_set(
            steps in prop::collection::vec((numbers(), any::<bool>()), 1..60),
            queries in prop::collection::vec((numbers(), numbers()), 1..20),
            starts_full in any::<bool>(),
        ) {
            let mut host = MemoryHost::new(PervadeConfig::new(Vec::new(), 30_000_000));
            let set = OrderedSet { slot: U256::from(7), levels: 4, starts_full };
            // The members of an initially empty set, or the removed numbers of an initially full one.
            let mut listed = BTreeSet::new();
            host.run(CONTRACT_DATABASE_ADDRESS, |frame| {
                for (number, adds) in steps {
                    match (starts_full, adds) {
                        (true, _) if listed.insert(number) => set.remove(frame, number)?,
                        (false, true) => { listed.insert(number); set.insert(frame, number)?; }
                        (false, false) if listed.remove(&number) => set.remove(frame, number)?,
                        _ => {}
                    }
                }
                for (from, last) in queries {
                    let is_in = |number: &u64| listed.contains(number) != starts_full;
                    let (above, below) = match starts_full {
                        true => ((from..=last).find(is_in), (last..=from).rev().find(is_in)),
                        false => (
                            listed.range(from..).next().copied().filter(|found| *found <= last),
                            listed.range(..=from).next_back().copied().filter(|found| *found >= last),
                        ),
                    };
                    assert_eq!(set.upwards(from, last).next(frame)?, above, "from {from} up to {last}");
                    assert_eq!(set.downwards(from, last).next(frame)?, below, "from {from} down to {last}");
                }
                Ok(())
            }).unwrap();
        }
    }
}

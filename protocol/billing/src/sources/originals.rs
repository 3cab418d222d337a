//! Remembers the first message with each time and sequence number, of which later ones may be replays.
use std::collections::BTreeMap;

/// The time of a message in Unix milliseconds, and its sequence number.
type Identity = (u64, u64);

/// The index of the first authentic message of a channel with each identity.
#[derive(Debug, Clone, Default)]
pub(super) struct Originals {
    /// The messages that were the newest when they came. Nearly all are, and need no search.
    ascending: Vec<(Identity, usize)>,
    late: BTreeMap<Identity, usize>,
}

impl Originals {
    /// Returns the index of the first message with an identity. If there is none yet, that is `index`.
    pub(super) fn first(&mut self, identity: Identity, index: usize) -> usize {
        if self.ascending.last().is_none_or(|(newest, _)| *newest < identity) {
            self.ascending.push((identity, index));
            return index;
        }
        match self.ascending.binary_search_by_key(&identity, |(known, _)| *known) {
            Ok(position) => self.ascending[position].1,
            Err(_) => *self.late.entry(identity).or_insert(index),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_message_stays_the_original_in_any_order() {
        // Each number stands for one of all sequences of six messages with four identities.
        for order in 0..4_u64.pow(6) {
            let mut originals = Originals::default();
            let mut model = BTreeMap::new();
            for index in 0..6 {
                let identity = (order >> (2 * index) & 1, order >> (2 * index) & 2);
                assert_eq!(originals.first(identity, index), *model.entry(identity).or_insert(index), "{order}");
            }
        }
    }
}

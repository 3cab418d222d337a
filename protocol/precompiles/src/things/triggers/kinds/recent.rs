//! The state of a `Published` trigger, which tells late readings and repeats from new ones.
use crate::{slots::Field, things::triggers::pack};
use alloy_primitives::U256;

const NEWEST_MS: Field = Field::new(0, 64);
const FINGERPRINTS: [Field; 3] = [Field::new(64, 64), Field::new(128, 64), Field::new(192, 64)];

/// What a `Published` trigger remembers of one subject.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Recent {
    /// The event time of the newest reading, in Unix milliseconds.
    pub(crate) newest_ms: u64,
    /// The fingerprints of the last readings that a source could repeat, the last one first.
    fingerprints: [u64; 3],
}

impl Recent {
    pub(crate) fn from_word(word: U256) -> Self {
        Self { newest_ms: NEWEST_MS.get_u64(word), fingerprints: FINGERPRINTS.map(|field| field.get_u64(word)) }
    }

    pub(crate) fn word(self) -> U256 {
        let fields = FINGERPRINTS.into_iter().zip(self.fingerprints);
        fields.fold(pack([(NEWEST_MS, self.newest_ms)]), |word, (field, value)| field.set_u64(word, value))
    }

    /// Remembers a fingerprint, and returns whether it is new.
    pub(crate) fn insert(&mut self, fingerprint: u64) -> bool {
        let [last, second, _] = self.fingerprints;
        let is_new = !self.fingerprints.contains(&fingerprint);
        if is_new {
            self.fingerprints = [fingerprint, last, second];
        }
        is_new
    }
}

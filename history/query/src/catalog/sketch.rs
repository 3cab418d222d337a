//! [`Sketch`]: 16 bytes that stand for an entry of the catalog, so that a search reads few entries.

/// The number of bits in use, each of which stands for some sequences of three bytes. It is prime, so all three count.
const BITS: u32 = u128::BITS - 1;

/// A Bloom filter of an entry's text, or of what a search requires of it. The default requires nothing.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sketch(u128);

impl Sketch {
    /// Returns the sketch of a text in lowercase. It covers the sketch of every part of that text.
    pub(super) fn of_text(text: &str) -> Self {
        let mut bits = 0;
        for three in text.as_bytes().windows(3) {
            bits |= 1 << (u32::from_le_bytes([three[0], three[1], three[2], 0]) % BITS);
        }
        Self(bits)
    }

    /// Returns whether an entry with this sketch can match a search.
    pub(super) const fn covers(self, wanted: Self) -> bool {
        self.0 & wanted.0 == wanted.0
    }
}

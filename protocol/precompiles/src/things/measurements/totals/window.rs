//! The first two and the last two readings of one register in one window. Adding a reading is commutative and
//! idempotent, and touches only one cell if it is the newest.
//!
//! ```text
//! cell 2 i      the last two readings, and whether the next cell is full
//! cell 2 i + 1  the first two of the other readings
//! ```
use crate::things::{Result, measurements::tally::Cells};
use pervade_contracts::private::layout::{pack, unpack};
use pervade_semantics::counter::Reading;

const CELL_BITS: [usize; 5] = [40, 64, 40, 64, 1];

/// Up to two readings in ascending order.
struct Pair {
    readings: Vec<Reading>,
    is_next_full: bool,
}

impl Pair {
    fn load(cells: &mut impl Cells, index: u64) -> Result<Self> {
        let [time, value, next_time, next_value, flag] = unpack(CELL_BITS, cells.get(index)?);
        let mut readings = vec![Reading { time, value }, Reading { time: next_time, value: next_value }];
        readings.retain(|reading| reading.time != 0);
        Ok(Self { readings, is_next_full: flag != 0 })
    }

    fn insert(&mut self, reading: Reading) {
        if let Err(position) = self.readings.binary_search(&reading) {
            self.readings.insert(position, reading);
        }
    }

    /// Stores the first two readings.
    fn save(&self, cells: &mut impl Cells, index: u64) -> Result<()> {
        let [one, two] = [0, 1].map(|at| self.readings.get(at).copied().unwrap_or(Reading { time: 0, value: 0 }));
        cells.set(index, pack(CELL_BITS, [one.time, one.value, two.time, two.value, self.is_next_full.into()]))
    }
}

pub(super) fn add(cells: &mut impl Cells, window: u64, reading: Reading) -> Result<()> {
    let index = window.saturating_mul(2);
    let mut last = Pair::load(cells, index)?;
    last.insert(reading);
    if last.readings.len() > 2 {
        let displaced = last.readings.remove(0);
        if displaced == reading || !last.is_next_full {
            let mut first = Pair::load(cells, index | 1)?;
            first.insert(displaced);
            first.save(cells, index | 1)?;
            last.is_next_full = first.readings.len() >= 2;
        }
    }
    last.save(cells, index)
}

pub(super) fn readings(cells: &mut impl Cells, window: u64) -> Result<Vec<Reading>> {
    let index = window.saturating_mul(2);
    let mut readings = Pair::load(cells, index)?.readings;
    if readings.len() == 2 {
        readings.extend(Pair::load(cells, index | 1)?.readings);
    }
    Ok(readings)
}

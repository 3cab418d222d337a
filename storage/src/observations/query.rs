//! Finding observations.
//!
//! The positions of one subject, source or property are a sorted run of keys. A filter is a conjunction of disjunctions: each
//! disjunction walks its runs side by side, and the conjunction leaps from one candidate to the next.
use super::{ObservationPosition, ObservationRecord};
use crate::{
    Direction, Storage, StorageError,
    backend::{Database, Purpose},
    codec::observation::{ObservationKey, decode_observation, decode_position, position_key},
    columns::Column,
    records::Records,
};
use alloy_primitives::B256;

/// Keys that one question looks at. What is further away is the next page's: an answer takes bounded time, however little of
/// what one criterion finds another one lets through.
pub const OBSERVATION_STEPS_MAX: usize = 65_536;

/// Which observations: all criteria hold, each by any of its values; an empty one holds always.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservationFilter {
    /// What they are about.
    pub subjects: Vec<B256>,
    /// Who said them.
    pub sources: Vec<B256>,
    /// Keccak-256 of their properties' IRIs.
    pub properties: Vec<B256>,
    /// Which way they are looked through.
    pub direction: Direction,
    /// Where the way begins.
    pub from: ObservationPosition,
    /// Last block on the way.
    pub last: u64,
}

/// Some of the observations that a filter finds, in the order of its way.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservationPage {
    /// What was found.
    pub found: Vec<(ObservationPosition, ObservationRecord)>,
    /// Where to look on; `None`: there is no more.
    pub next: Option<ObservationPosition>,
}

impl Storage {
    /// Observations that a filter finds among those of indexed blocks, `limit` at most.
    ///
    /// # Errors
    /// A record cannot be read.
    pub fn observations(&self, filter: &ObservationFilter, limit: usize) -> Result<ObservationPage, StorageError> {
        let mut page = ObservationPage::default();
        let Some(newest) = self.next_unobserved().and_then(|next| next.checked_sub(1)) else { return Ok(page) };
        let oldest = self.first_observed();
        let (from, last) = match filter.direction {
            Direction::Forward => {
                (filter.from.max(ObservationPosition { block: oldest, ordinal: 0 }), filter.last.min(newest))
            }
            Direction::Backward => {
                (filter.from.min(ObservationPosition { block: newest, ordinal: u32::MAX }), filter.last.max(oldest))
            }
        };
        let mut walk = Walk::new(&self.store().database, filter, from)?;
        while let Some(position) = walk.next(last)? {
            if page.found.len() == limit || walk.steps == 0 {
                page.next = Some(position);
                break;
            }
            let record = self.store().database.get(Column::Observations, &position_key(position))?;
            // Pruned between the look into the index and this one.
            let Some(record) = record else { continue };
            page.found.push((position, decode_observation(&record)?));
        }
        Ok(page)
    }
}

/// Goes through the positions that a filter finds.
struct Walk<'a> {
    direction: Direction,
    criteria: Vec<Criterion<'a>>,
    candidate: Option<ObservationPosition>,
    /// Keys that may still be looked at.
    steps: usize,
}

/// Positions with any of some values.
struct Criterion<'a> {
    direction: Direction,
    runs: Vec<Run<'a>>,
}

/// Positions with one value, in their order; or all of them.
struct Run<'a> {
    direction: Direction,
    column: Column,
    prefix: Vec<u8>,
    records: Records<'a>,
    /// Where it stands; `None`: it is over.
    at: Option<ObservationPosition>,
}

impl<'a> Walk<'a> {
    fn new(
        database: &'a Database,
        filter: &ObservationFilter,
        from: ObservationPosition,
    ) -> Result<Self, StorageError> {
        let lists: [Vec<ObservationKey>; 3] = [
            filter.subjects.iter().copied().map(ObservationKey::Subject).collect(),
            filter.sources.iter().copied().map(ObservationKey::Source).collect(),
            filter.properties.iter().copied().map(ObservationKey::Property).collect(),
        ];
        let direction = filter.direction;
        let run = |column, prefix: &[u8]| -> Result<Run<'a>, StorageError> {
            let records = database.records(column, prefix, Purpose::Lookup)?;
            let mut run = Run { direction, column, prefix: prefix.to_vec(), records, at: None };
            run.seek(from)?;
            Ok(run)
        };
        let mut criteria = Vec::new();
        for keys in lists.iter().filter(|keys| !keys.is_empty()) {
            let runs = keys.iter().map(|key| run(Column::ObservationIndex, &key.prefix()));
            criteria.push(Criterion { direction, runs: runs.collect::<Result<_, _>>()? });
        }
        if criteria.is_empty() {
            criteria.push(Criterion { direction, runs: vec![run(Column::Observations, &[])?] });
        }
        Ok(Self { direction, criteria, candidate: Some(from), steps: OBSERVATION_STEPS_MAX })
    }

    /// The next position, as far as block `last`. When no steps are left: where the walk stands, whether or not it fits.
    fn next(&mut self, last: u64) -> Result<Option<ObservationPosition>, StorageError> {
        let Some(mut candidate) = self.candidate.take() else { return Ok(None) };
        loop {
            // A round in which no criterion moves the candidate on has found a position.
            let before = candidate;
            for criterion in &mut self.criteria {
                match criterion.next_from(candidate, &mut self.steps)? {
                    Some(position) => candidate = position,
                    None => return Ok(None),
                }
            }
            if self.direction.is_before(&last, &candidate.block) {
                return Ok(None);
            }
            if candidate == before || self.criteria.len() == 1 || self.steps == 0 {
                self.candidate = after(candidate, self.direction);
                return Ok(Some(candidate));
            }
        }
    }
}

/// The position behind another one.
fn after(position: ObservationPosition, direction: Direction) -> Option<ObservationPosition> {
    let ObservationPosition { block, ordinal } = position;
    match direction {
        Direction::Forward => ordinal.checked_add(1).map(|ordinal| ObservationPosition { block, ordinal }),
        Direction::Backward => match ordinal.checked_sub(1) {
            Some(ordinal) => Some(ObservationPosition { block, ordinal }),
            None => block.checked_sub(1).map(|block| ObservationPosition { block, ordinal: u32::MAX }),
        },
    }
}

impl Criterion<'_> {
    /// The first position from `position` on.
    fn next_from(
        &mut self,
        position: ObservationPosition,
        steps: &mut usize,
    ) -> Result<Option<ObservationPosition>, StorageError> {
        for run in &mut self.runs {
            if run.at.is_some_and(|at| self.direction.is_before(&at, &position)) {
                *steps = steps.saturating_sub(1);
                run.seek(position)?;
            }
        }
        Ok(self.direction.first(self.runs.iter().filter_map(|run| run.at)))
    }
}

impl Run<'_> {
    fn seek(&mut self, position: ObservationPosition) -> Result<(), StorageError> {
        let key = [&self.prefix[..], &position_key(position)].concat();
        match self.direction {
            Direction::Forward => self.records.seek(key),
            Direction::Backward => self.records.seek_for_prev(key),
        }
        // Before the first key of a run stands the last one of another.
        let key = self.records.key().filter(|key| key.starts_with(&self.prefix));
        self.at = key.map(|key| decode_position(self.column, key)).transpose()?;
        self.records.status().map_err(StorageError::database("read observations"))
    }
}

//! Lets erasures reach the records of ended agreements, and removes the old bytes of private records from the disk.
use crate::RecordStore;
use alloy_primitives::B256;
use pervade_agreements::{AgreementError, AgreementRecord, Agreements};
use pervade_contracts::private::day_of;
use std::time::{Duration, Instant};

/// The pause after a pass over all offers, as a multiple of its duration. Any member can cause one with a tombstone.
const PASS_PAUSE_FACTOR: u32 = 20;
/// The same for a rewrite of the database, which any member can cause with an offer that lapses.
const REWRITE_PAUSE_FACTOR: u32 = 1_000;
/// The longest of both pauses.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// What can give a pass more work than the previous one.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Occasion {
    /// The UTC day of the latest block.
    day: u32,
    /// The number of tombstones in the private store.
    tombstones: u64,
}

impl Occasion {
    fn now(agreements: &Agreements) -> Self {
        let store = agreements.history().private.as_deref().map(|service| service.store());
        let tombstones = store.map_or(0, |store| store.streams().iter().map(|it| store.recorded_tombstones(*it)).sum());
        Self { day: day_of(agreements.storage().head().header().timestamp), tombstones }
    }
}

/// Work that takes a limited share of the time.
#[derive(Default)]
struct Pace(Option<Instant>);

impl Pace {
    fn is_due(&self) -> bool {
        self.0.is_none_or(|next| Instant::now() >= next)
    }

    fn rest(&mut self, started: Instant, factor: u32) {
        self.0 = Some(Instant::now() + started.elapsed().saturating_mul(factor).min(PAUSE_MAX));
    }
}

/// The progress of erasing. It is not stored, because each start makes a pass.
#[derive(Default)]
pub struct RecordEraser {
    /// The start of the running pass, and the offers that it has left.
    pass: Option<(Instant, Vec<B256>)>,
    occasion: Option<Occasion>,
    passes: Pace,
    rewrites: Pace,
}

impl RecordEraser {
    /// Does the next piece of work, and returns whether more is left now. `store` must be the host of `agreements`.
    pub fn step(&mut self, store: &RecordStore, agreements: &Agreements) -> bool {
        // Release 0.4.0 could not read an erased record.
        if store.has_first_format {
            return false;
        }
        if let Some((started, offers)) = &mut self.pass {
            if let Some(offer) = offers.pop() {
                erase(store, agreements, offer);
                return true;
            }
            self.passes.rest(*started, PASS_PAUSE_FACTOR);
            self.pass = None;
        }

        let started = Instant::now();
        if self.rewrites.is_due() {
            let rewritten = store.records.rewrite();
            let rewritten = rewritten.inspect_err(|error| tracing::warn!(%error, "failed to rewrite the records"));
            if rewritten.unwrap_or(true) {
                self.rewrites.rest(started, REWRITE_PAUSE_FACTOR);
            }
        }

        let occasion = Some(Occasion::now(agreements));
        if occasion != self.occasion
            && self.passes.is_due()
            && let Ok(offers) = store.offers()
        {
            self.occasion = occasion;
            self.pass = Some((Instant::now(), offers));
        }
        self.pass.is_some()
    }
}

/// Erases from the records of one offer. After a failure, the next pass tries again.
fn erase(store: &RecordStore, agreements: &Agreements, offer: B256) {
    let erased = match store.records_of(offer) {
        Ok(records) if records.contains(&AgreementRecord::Items) => agreements.erase_records(offer, &records),
        // A public agreement has no stored items.
        Ok(_) => Ok(()),
        Err(error) => Err(crate::context::store_error(error)),
    };
    match erased {
        Ok(()) | Err(AgreementError::NoHistory { .. }) => {}
        Err(error) => tracing::warn!(%offer, %error, "failed to erase from the records of an agreement"),
    }
}

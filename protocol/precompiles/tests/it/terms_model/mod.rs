//! Exhaustive checks of the life cycle in `docs/decisions/agreements.md`.
//!
//! Each model also runs with planted faults, and names the promise that each of them breaks. The models use only the
//! standard library, so `rustc --edition 2024 --test mod.rs` builds them too.
mod amendment;
mod carry;
mod period;
mod quorum;

use std::{collections::BTreeMap, fmt::Debug};

/// A promise that a play can break.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Promise {
    /// The honest party gets what it is owed, within the tolerance.
    FairPay,
    /// If no one rules, a party loses no more of a held amount than the offer lets it bear.
    SilenceWinsNothing,
    /// No person is needed if the honest party has all readings.
    Automatic,
    /// Cooperating parties wait for no deadline.
    Prompt,
    /// Each increase of a counter is in exactly one bill.
    BilledOnce,
    /// An amendment applies only as each account that it needs has signed it, and only while that signature stands.
    Consent,
    /// What was paid for an amendment that never applies goes back.
    MoneyReturns,
    /// Every play ends.
    Ends,
}

trait Model {
    type State: Copy + Debug + Default + Ord;

    /// Returns whether a play is over, or the promise that it has broken.
    fn is_over(&self, state: Self::State) -> Result<bool, Promise>;

    fn successors(&self, state: Self::State) -> Vec<Self::State>;
}

/// Visits every state of every model. Returns their number, or the first broken promise after printing its play.
fn explore<M: Model + Debug>(models: impl IntoIterator<Item = M>) -> Result<usize, Promise> {
    let count = |model: M| {
        let mut seen = BTreeMap::new();
        visit(&model, M::State::default(), &mut seen)
            .inspect_err(|promise| println!("{model:?} breaks {promise:?}"))?;
        Ok(seen.len())
    };
    models.into_iter().map(count).sum::<Result<_, _>>().inspect(|states| println!("{states} states"))
}

/// Searches depth first. `seen` is false for the states of the current play, so reaching one again is a cycle.
fn visit<M: Model>(model: &M, state: M::State, seen: &mut BTreeMap<M::State, bool>) -> Result<(), Promise> {
    if let Some(is_done) = seen.get(&state) {
        return is_done.then_some(()).ok_or(Promise::Ends);
    }
    seen.insert(state, false);
    if !model.is_over(state)? {
        let mut successors = model.successors(state);
        successors.retain(|next| *next != state);
        if successors.is_empty() {
            return Err(Promise::Ends);
        }
        for next in successors {
            visit(model, next, seen).inspect_err(|_| println!("after {next:?}"))?;
        }
    }
    seen.insert(state, true);
    Ok(())
}

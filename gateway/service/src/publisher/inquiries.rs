//! Decides what becomes of the *copies*: the journal entries whose partner was on chain before they arrived.
//!
//! A gateway that has been away receives such messages from its broker. However, a door that opens again looks the same
//! to a gateway that has missed the first opening. The gateway therefore keeps its copies, and asks the others:
//!
//! ```text
//!  this gateway    copies ──► inquiry ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ─ ┬─► assured: delete the copies
//!                                │                              └─► no answer: publish them with a flag
//!  another one                   └─► publishes all that it has ──► assurance
//! ```
//!
//! An assurance covers only the time since the other gateway has had its journal. An earlier copy may be a message that
//! was lost with that gateway's disk, so it is published with a flag too.
use super::{
    Context, Ingested, Input, PeerMessage,
    limits::{GRACE_MS, PAGE_ROWS, RESEND_MS, TAKEOVER_MS},
    matching::{Standing, source_of},
    store::{Result, next_of_source},
};
use alloy_primitives::{Address, B256};
use pervade_contracts::batch::Stream;
use pervade_journal::JournaledMessage;
use std::collections::BTreeMap;

/// This gateway's question about the entries of a source up to `number`.
#[derive(Debug, Clone, Copy)]
struct Inquiry {
    number: u64,
    send_at_ms: u64,
    /// The time from which the copies are published.
    due_at_ms: u64,
}

/// The answer that this gateway owes once its own entries up to `until` are on chain.
#[derive(Debug, Clone, Copy)]
struct Promise {
    /// The number in the inquiry.
    number: u64,
    until: u64,
}

/// The last answer about a source.
#[derive(Debug, Clone, Copy, Default)]
struct Assurance {
    /// The number in the inquiry.
    number: u64,
    /// The time before which the other gateway may have lost messages.
    since_ms: u64,
}

/// The inquiries of one stream, by source.
#[derive(Debug, Default)]
pub(super) struct Inquiries {
    /// One that has gone unanswered stays, so that later copies need not wait for a gateway that is down.
    open: BTreeMap<B256, Inquiry>,
    assured: BTreeMap<B256, Assurance>,
    promises: BTreeMap<(Address, B256), Promise>,
}

/// Returns the time at which a gateway that is working would have answered.
fn answered_by_ms(input: &Input) -> u64 {
    input.now_ms + GRACE_MS + TAKEOVER_MS + input.delay_ms
}

impl Inquiries {
    /// Returns whether an entry is a copy that waits for an answer.
    pub(super) fn holds_back(&self, cx: &Context<'_>, entry: &JournaledMessage) -> Result<bool> {
        let is_due = self.open.get(&entry.source).is_some_and(|inquiry| inquiry.due_at_ms <= cx.input.now_ms);
        Ok(!is_due
            && cx.ledger.has_copies(entry.source)
            && cx.ledger.pending(cx.store, entry)?.standing == Standing::Paired)
    }

    /// Returns whether a gateway waits for this one to publish.
    pub(super) fn is_awaited_by(&self, gateway: Address) -> bool {
        self.promises.keys().any(|(asker, _)| *asker == gateway)
    }

    pub(super) fn on_clock_set_back(&mut self) {
        self.open.clear();
    }

    /// Gives another gateway more time while it works off the backlog of a source.
    pub(super) fn on_foreign_batch(&mut self, input: &Input, ingested: &Ingested) {
        for source in ingested.batch.entries.iter().map(source_of) {
            self.open.entry(source).and_modify(|inquiry| inquiry.due_at_ms = answered_by_ms(input));
        }
    }

    /// Records an inquiry of another gateway. `until` is this gateway's newest entry.
    pub(super) fn on_inquiry(&mut self, asker: Address, source: B256, number: u64, until: u64) {
        if self.promises.get(&(asker, source)).is_none_or(|promise| promise.number != number) {
            self.promises.insert((asker, source), Promise { number, until });
        }
    }

    pub(super) fn on_assurance(&mut self, source: B256, number: u64, since_ms: u64) {
        if self.open.get(&source).is_some_and(|inquiry| inquiry.number == number) {
            self.open.remove(&source);
            self.assured.insert(source, Assurance { number, since_ms });
        }
    }

    /// Resolves the copies that have an answer. Returns the inquiry about the others if it is time to send one.
    pub(super) fn ask(
        &mut self,
        cx: &mut Context<'_>,
        stream: &Stream,
        sources: &BTreeMap<B256, u64>,
    ) -> Result<Option<PeerMessage>> {
        let now_ms = cx.input.now_ms;
        let has_peers = stream.gateways.len() > 1;
        // A quorum has no two messages with the same content, and would not confirm a copy.
        let is_quorum = stream.threshold() > 1;
        let mut asked = Vec::new();
        for source in sources.keys().copied() {
            if !cx.ledger.has_copies(source) {
                continue;
            }
            let Assurance { number, since_ms } = match is_quorum {
                true => Assurance { number: u64::MAX, since_ms: 0 },
                false => self.assured.get(&source).copied().unwrap_or_default(),
            };
            cx.output.has_more |= cx.ledger.resolve_copies(cx.store, source, number, since_ms)?;
            if is_quorum || !cx.ledger.has_copies(source) {
                continue;
            }

            // The grace period lets the same messages reach the journals of the others first.
            let inquiry = self.open.entry(source).or_insert(Inquiry {
                number: cx.ledger.position.indexed,
                send_at_ms: now_ms + GRACE_MS,
                due_at_ms: if has_peers { answered_by_ms(cx.input) } else { now_ms },
            });
            if has_peers && inquiry.send_at_ms <= now_ms && asked.len() < PAGE_ROWS {
                inquiry.send_at_ms = now_ms + RESEND_MS;
                asked.push((source, inquiry.number));
            }
        }

        self.assured.retain(|source, _| sources.contains_key(source));
        self.open.retain(|source, inquiry| {
            sources.contains_key(source) && (inquiry.due_at_ms <= now_ms || cx.ledger.has_copies(*source))
        });
        Ok((!asked.is_empty()).then_some(PeerMessage::Inquiry(asked)))
    }

    /// Returns the assurances that can be given now. A gateway that does not receive a source's messages gives none.
    pub(super) fn answer(&mut self, cx: &Context<'_>) -> Result<Vec<PeerMessage>> {
        let mut answers = BTreeMap::<Address, Vec<(B256, u64)>>::new();
        for ((asker, source), promise) in std::mem::take(&mut self.promises) {
            if !cx.input.connected.contains(&source) {
                continue;
            }
            if next_of_source(cx.store, source, 0)?.is_some_and(|first| first.number <= promise.until) {
                self.promises.insert((asker, source), promise);
            } else {
                answers.entry(asker).or_default().push((source, promise.number));
            }
        }
        let since_ms = cx.ledger.position.intact_since_ms;
        Ok(answers.into_iter().map(|(asker, sources)| PeerMessage::Assurance { asker, since_ms, sources }).collect())
    }
}

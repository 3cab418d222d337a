//! Asks and answers [`NeighborQuestion`]s, for the bills that cannot use the nearest message beyond an edge.
//!
//! Only a bill knows its sources, so it starts each question, and repeats it for as long as it lacks the answer.
//!
//! A reader asks every node that has the agreement's readings, and stores all neighbors that come with a proof. It takes
//! only the owner's word that none is nearer. An owner thus cannot hide from an arbiter what the customer has.
use crate::{
    PrivateError, Result,
    chain::Head,
    fetch::{Fetcher, JOB_TIME_TARGET, Job, Transport},
    settle::record_tombstones,
    wire::{Request, decode_answers},
};
use alloy_primitives::B256;
use pervade_chainspec::NodeId;
use pervade_contracts::private::{BatchHeader, PrivateStream, Side, reaches_far};
use pervade_evm_ext::private::Reader;
use pervade_private_access::{NeighborAnswer, NeighborAnswers, NeighborQuestion, NeighborSearch};
use pervade_private_store::{Commitment, Error, Scope, Store};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// The most questions that wait for one stream. A bill repeats those that are dropped.
const WAITING_MAX: usize = 1 << 16;
/// The most batches that a server can lack, and still check for each answer whether they matter.
const LACKING_MAX: usize = 1_024;
/// The time after which a server finishes only one more question. The reader expects a response within 10 seconds.
const SEARCH_TIME_TARGET: Duration = Duration::from_secs(4);

/// The questions that wait for one stream, each after the last batch that its bill counts.
#[derive(Debug, Default)]
pub(crate) struct Waiting(BTreeSet<(u64, NeighborQuestion)>);

impl Waiting {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, questions: impl IntoIterator<Item = (u64, NeighborQuestion)>) {
        let room = WAITING_MAX.saturating_sub(self.0.len());
        self.0.extend(questions.into_iter().take(room));
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.add(other.0);
    }

    /// Removes up to `count` questions with the lowest last batch, so that no preview delays a statement.
    pub(crate) fn take(&mut self, count: usize) -> Option<(u64, Vec<NeighborQuestion>)> {
        let last_batch = self.0.first()?.0;
        let mut questions = Vec::new();
        while questions.len() < count && self.0.first().is_some_and(|(batch, _)| *batch == last_batch) {
            questions.extend(self.0.pop_first().map(|(_, question)| question));
        }
        Some((last_batch, questions))
    }
}

/// Answers those questions that a node of `members` may ask, from the store of the member `own`.
pub(crate) fn answer(
    head: &mut Head<'_>,
    store: &Store,
    (id, stream): (B256, &PrivateStream),
    (own, members): (Option<u32>, &[u32]),
    last_batch: u64,
    questions: &[NeighborQuestion],
) -> Result<NeighborAnswers> {
    let readers = head.readers(id)?;
    // A reader that could leave out the batches from before an edge would get each earlier reading in turn.
    let next = head.state.batch(id, last_batch.saturating_add(1))?;
    let counted_until = next.map_or(head.time, |batch| batch.blockTime);
    let is_allowed = |question: &NeighborQuestion| {
        last_batch <= stream.batches
            && (question.edge.side == Side::After || question.edge.time <= counted_until)
            && may_ask(&readers, stream, (own, members), question)
    };
    let allowed = Vec::from_iter(questions.iter().copied().filter(is_allowed));

    // A batch that arrives during the search must count as one that the search has not seen.
    let from_time = allowed.iter().map(|it| *it.edge.seconds(None).start()).min();
    let (lacking, checked) = match from_time.filter(|_| own == Some(stream.member)) {
        Some(time) => lacking_batches(head, store, (id, stream), time, last_batch)?,
        None => (Vec::new(), 0),
    };
    let mut search = NeighborSearch::new(store, id, head.spec.signing_domain(), head.time);
    search.batches = 0..=last_batch;
    let started = Instant::now();
    let has_time = || started.elapsed() < SEARCH_TIME_TARGET;
    let NeighborAnswers { answers: found, batches } =
        search.answer::<PrivateError>(&mut head.state, &allowed, &has_time)?;

    let mut found = found.into_iter();
    let mut answers = Vec::new();
    for question in questions {
        let answer = if is_allowed(question) { found.next() } else { None }.unwrap_or_default();
        let (first, last) = question.edge.seconds(answer.second).into_inner();
        let unseen = lacking.iter().find(|batch| batch.overlaps(first, last.saturating_add(1)));
        let through = answer.through.min(unseen.map_or(checked, |batch| batch.number - 1));
        answers.push(NeighborAnswer { through, ..answer });
    }
    Ok(NeighborAnswers { answers, batches })
}

/// Returns whether one of `members` has a hold whose shared time has a question's edge, and that reaches as far. The
/// `readers` must be sorted by device.
fn may_ask(
    readers: &[Reader],
    stream: &PrivateStream,
    (own, members): (Option<u32>, &[u32]),
    &NeighborQuestion { device, edge, .. }: &NeighborQuestion,
) -> bool {
    let first = readers.partition_point(|it| it.device < device);
    let of_device = readers[first..].iter().take_while(|it| it.device == device);
    let holds = Vec::from_iter(of_device.filter(|it| reaches_far(it.margin)));
    holds.iter().filter(|hold| members.contains(&hold.member)).any(|hold| {
        // The nearest reading that another tenant's node has is not the nearest one.
        let includes_hold =
            |it: &&Reader| Some(it.member) == own && it.from_time <= hold.from_time && hold.to_time <= it.to_time;
        (hold.from_time..hold.to_time).contains(&edge.time)
            && hold.edge(edge.side).is_some_and(|held| edge.reach() <= held.reach())
            && (own == Some(stream.member) || holds.iter().any(includes_hold))
    })
}

/// Returns the first batches from a Unix second on that the store does not have entirely, and the last one that it has
/// checked.
fn lacking_batches(
    head: &mut Head<'_>,
    store: &Store,
    (id, stream): (B256, &PrivateStream),
    from_time: u64,
    last_batch: u64,
) -> Result<(Vec<BatchHeader>, u64)> {
    let whole = store.held(id).whole;
    let mut lacking = Vec::new();
    let mut number = head.first_batch_from(id, stream, from_time)?;
    while number <= last_batch && lacking.len() < LACKING_MAX {
        match whole.get(whole.partition_point(|run| *run.end() < number)).filter(|run| run.contains(&number)) {
            Some(run) => number = *run.end(),
            None => lacking.extend(Some(head.batch(id, number)?).filter(|batch| !batch.is_removed())),
        }
        number += 1;
    }
    Ok((lacking, last_batch.min(number - 1)))
}

/// Puts some questions to the sources of a job, and returns whether the store has gained a message or an answer.
pub(crate) fn ask(
    fetcher: &Fetcher,
    job: &Job,
    last_batch: u64,
    questions: &[NeighborQuestion],
    transport: &impl Transport,
) -> Result<bool> {
    let service = &fetcher.service;
    let store = &service.store;
    if !record_tombstones(&mut service.head()?, store, job.stream)? {
        return Ok(false);
    }

    let started = Instant::now();
    let request = Request::Neighbors { stream: job.stream, last_batch, questions: questions.to_vec() };
    let mut has_news = false;
    let mut owners_answers = Vec::new();
    for node in fetcher.sources(job) {
        // A slow owner must not keep an arbiter from asking the customer.
        let is_owner = job.owner_nodes.contains(&node);
        if is_owner && started.elapsed() >= JOB_TIME_TARGET {
            continue;
        }
        let Some(response) = decode_answers(&fetcher.items(node, &request, transport), questions.len()) else {
            continue;
        };
        let Some(new) = import(fetcher, job.stream, node, questions, &response)? else { continue };
        has_news |= new > 0;
        if is_owner {
            owners_answers.push(response.answers);
        }
    }

    for answers in owners_answers {
        let mut head = service.head()?;
        let mut search = NeighborSearch::new(store, job.stream, head.spec.signing_domain(), head.time);
        search.batches = 0..=last_batch;
        let accepted = search.accept::<PrivateError>(&mut head.state, questions, &answers)?;
        has_news |= store.add_answers(job.stream, &accepted)?;
    }
    Ok(has_news)
}

/// Stores the neighbors in a node's response, and counts the new messages. Returns `None` if any batch is rejected.
fn import(
    fetcher: &Fetcher,
    stream: B256,
    node: NodeId,
    questions: &[NeighborQuestion],
    response: &NeighborAnswers,
) -> Result<Option<usize>> {
    let mut head = fetcher.service.head()?;
    let scope = Scope::Devices(questions.iter().map(|it| it.tag(stream)).collect());
    let mut new = 0;
    for (number, bytes) in &response.batches {
        let Some(batch) = head.state.batch(stream, *number)? else { return Ok(None) };
        match fetcher.service.store.import_any(stream, &Commitment::from(&batch), &scope, bytes) {
            Err(Error::Invalid(reason)) => {
                fetcher.on_fault(node, stream, &reason);
                return Ok(None);
            }
            Err(Error::UnknownErasure { .. }) => return Ok(None),
            imported => new += imported?,
        }
    }
    Ok(Some(new))
}

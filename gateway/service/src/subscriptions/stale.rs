//! Deletes the session that a private stream finds when it comes to a gateway or to a source, if the journal has no record
//! of it. Such a session is from an earlier time, and can hold copies of readings that have been erased since.
use super::task::SubscriptionTask;
use pervade_bindings::{Failure, Resumption};
use std::sync::atomic::Ordering;

/// Deletes the session of an [unchecked](super::Feed::is_unchecked) subscription, unless the journal knows it or
/// `may_be_continued` says that it can be the one that a predecessor has just used.
///
/// The session is recorded before the subscription connects, so a crash cannot cause the deletion of a new message.
///
/// # Errors
/// Returns the failure of the broker or the journal. The subscription must not connect then.
pub(super) async fn discard_unknown_session(task: &SubscriptionTask, may_be_continued: bool) -> Result<(), Failure> {
    let SubscriptionTask { feed, to, .. } = task;
    if !feed.is_unchecked.load(Ordering::Relaxed) {
        return Ok(());
    }

    let source = feed.source;
    let sessions = feed.url_sessions().to_vec();
    let unknown = to.journal.transact(move |transaction| {
        for session in &sessions {
            if transaction.has_session(source, *session)? {
                return Ok(None);
            }
        }
        Ok(Some(sessions))
    });
    if let Some(sessions) = unknown.await.map_err(|error| Failure::unreachable(error.to_string()))? {
        if !may_be_continued {
            discard(task).await?;
        }
        let recorded = to.journal.transact(move |transaction| transaction.reclaim_sessions(source, &sessions));
        recorded.await.map_err(|error| Failure::unreachable(error.to_string()))?;
    }
    feed.is_unchecked.store(false, Ordering::Relaxed);
    Ok(())
}

async fn discard(task: &SubscriptionTask) -> Result<(), Failure> {
    let SubscriptionTask { bindings, thing, operation, feed, gateway, .. } = task;
    let resumption = Resumption { is_stale: true, is_final: true, ..Resumption::default() };
    let mut messages = bindings.resume(thing, *operation, &feed.affordance, gateway, resumption).await?;
    // An AMQP queue is deleted only once it is empty.
    while let Some(next) = messages.next().await {
        match next {
            Ok(message) => message.ack_handle.accept(),
            Err(Failure { message: Some(_), .. }) => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

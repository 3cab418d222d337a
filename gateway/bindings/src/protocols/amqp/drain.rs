//! Empties the queue of a subscription that has been replaced.
//!
//! A queue that the form names belongs to the user and may keep filling, so only the messages that wait at the start
//! are taken. The gateway's own queue is unbound first, and deleted once it is empty.
//!
//! AMQP cannot tell where a stream ends. It is read until it is silent, or up to the first message that a second
//! consumer gets, which starts at the end.
use super::{
    AmqpConnection, AmqpDestination, NOT_FOUND, PRECONDITION_FAILED,
    acks::{Acks, Blocked, Counter, REPLY_SUCCESS},
    consumer::{Deliveries, await_vacancy, consume, deliver, message_id},
    failure,
    meter::MemoryMeter,
    next, reply_code, short_string,
};
use crate::{
    binding::Call,
    error::Failure,
    identity::{MessageId, StreamPosition},
    limits,
    subscription::SubscriptionSink,
};
use futures_util::{
    FutureExt, StreamExt, TryStreamExt,
    stream::{self, try_unfold},
};
use lapin::{
    Channel, Consumer, Queue,
    message::Delivery,
    options::{QueueDeclareOptions, QueueDeleteOptions},
    types::{FieldTable, ShortString},
};
use std::{future::ready, sync::Arc, time::Duration};
use tokio::time::timeout;

/// The silence after which the rest of a backlog counts as expired, if a round trip then finds nothing on its way.
const SILENCE: Duration = Duration::from_secs(2);

/// A connection that has started to empty a queue.
struct Backlog {
    client: AmqpConnection,
    channel: Channel,
    consumer: Consumer,
    queue: Queue,
    counter: Option<Counter>,
}

/// A consumer that gets only the messages that a stream receives from now on.
struct StreamEnd {
    consumer: Consumer,
    /// The offset of the first such message, once it has arrived.
    offset: Option<u64>,
    _channel: Channel,
    _client: AmqpConnection,
}

impl StreamEnd {
    /// Uses a connection of its own, because the messages that it never settles would block the other consumer.
    async fn open(call: Call<'_>, destination: &AmqpDestination, name: &ShortString) -> Result<Self, Failure> {
        let meter = MemoryMeter::new(limits::KEPT_BYTES_MAX, limits::UNSETTLED_BYTES_MAX);
        let client = AmqpConnection::open(call.context, call.admitted, call.exchange, destination, meter).await?;
        let (channel, consumer) = consume(&client, name, None, None).await?;
        Ok(Self { consumer, offset: None, _channel: channel, _client: client })
    }

    /// Returns whether the end is after a message, as far as it is known.
    fn follows(&mut self, delivery: &Delivery) -> Result<bool, Failure> {
        if self.offset.is_none() {
            self.offset = next(&mut self.consumer).now_or_never().transpose()?.as_ref().and_then(offset);
        }
        Ok(self.offset.is_none() || offset(delivery) < self.offset)
    }
}

fn offset(delivery: &Delivery) -> Option<u64> {
    match message_id(delivery, None) {
        MessageId::Offset(offset) => Some(offset),
        _ => None,
    }
}

/// Delivers what waits in the queue of a subscription, and deletes that queue if it is the gateway's own.
///
/// # Errors
/// Returns the [`Failure`] that ended the connection early.
pub(super) async fn drain(call: Call<'_>, session: &str, sink: &mut SubscriptionSink) -> Result<(), Failure> {
    let destination = AmqpDestination::from_target(call.admitted)?;
    let position = sink.stream_position().filter(|_| destination.queue.is_some());
    let name = short_string(destination.queue.as_deref().unwrap_or(session))?;
    let meter = MemoryMeter::new(limits::KEPT_BYTES_MAX, limits::UNSETTLED_BYTES_MAX);
    let limit = call.context.policy.config().attempt_timeout;
    let opening = Box::pin(open(call, &destination, &name, position, &meter));
    let opened = timeout(limit, opening).await.map_err(|_| Failure::timeout())??;
    let Some(Backlog { client, channel, mut consumer, queue, counter }) = opened else { return Ok(()) };

    sink.connection.is_resumed = true;
    sink.connection.is_exclusive = destination.queue.is_some();
    let acks = Acks::new(&client, channel.clone(), counter);
    // The consumer outlives its deliveries. It keeps a later drain from deleting the messages that this one holds.
    let rest = until_silent(channel.clone(), consumer.clone(), name.clone());
    // Only a message shows whether this is a stream, whose count is late and includes what has been read before.
    let may_have_messages = position.is_some() || queue.message_count() > 0;
    let first = if may_have_messages { next_unless_silent(&channel, &mut consumer, name.clone()).await? } else { None };
    let deliveries: Deliveries = match first {
        None => Box::pin(stream::empty()),
        Some(first) if offset(&first).is_none() => {
            Box::pin(stream::iter([Ok(first)]).chain(rest).take(queue.message_count() as usize))
        }
        Some(first) => {
            let opening = Box::pin(StreamEnd::open(call, &destination, &name));
            let mut end = timeout(limit, opening).await.map_err(|_| Failure::timeout())??;
            let waiting = rest.try_take_while(move |delivery| ready(end.follows(delivery)));
            Box::pin(stream::iter([Ok(first)]).chain(waiting))
        }
    };
    Box::pin(deliver(deliveries, acks, &meter, sink)).await?;

    // Later messages return to the queue, and must not keep the replies from being read.
    meter.shrink(usize::MAX);
    let closing = Box::pin(async {
        // The reply shows that the broker has processed the acknowledgments.
        channel.close(REPLY_SUCCESS, ShortString::default()).await.map_err(failure)?;
        if destination.queue.is_none() { delete(&client, &name).await } else { Ok(()) }
    });
    timeout(limit, closing).await.map_err(|_| Failure::timeout())?
}

/// Connects, and stops the gateway's own queue from filling. Returns `None` if the queue does not exist.
async fn open(
    call: Call<'_>,
    destination: &AmqpDestination,
    name: &ShortString,
    position: Option<StreamPosition>,
    meter: &Arc<MemoryMeter>,
) -> Result<Option<Backlog>, Failure> {
    let connect = || AmqpConnection::open(call.context, call.admitted, call.exchange, destination, meter.clone());
    let mut client = connect().await?;
    let channel = client.channel().await?;
    let passive = QueueDeclareOptions::durable().passive();
    match channel.queue_declare(name.clone(), passive, FieldTable::default()).await {
        Ok(_) => {}
        Err(error) if reply_code(&error) == Some(NOT_FOUND) => return Ok(None),
        Err(error) => return Err(failure(error)),
    }

    let is_own = destination.queue.is_none();
    if is_own {
        // A consumer may be the next subscription, under another name of this broker, and that needs the binding.
        await_vacancy(&channel, name).await?;
        unbind(&client, name, destination).await?;
    }
    // The count of the waiting messages lacks those that the replaced subscription still holds.
    let queue = await_vacancy(&channel, name).await?;

    let mut counter = None;
    if is_own {
        match Box::pin(Counter::open(&client, &queue)).await {
            Ok(opened) => counter = opened,
            Err(Blocked) => client = connect().await?,
        }
    }
    let (channel, consumer) = consume(&client, name, position, counter.as_ref()).await?;
    Ok(Some(Backlog { client, channel, consumer, queue, counter }))
}

async fn unbind(client: &AmqpConnection, queue: &ShortString, from: &AmqpDestination) -> Result<(), Failure> {
    let (exchange, key) = from.exchange_and_key()?;
    // An error closes the channel, so this has one of its own.
    let channel = client.channel().await?;
    match channel.queue_unbind(queue.clone(), exchange, key, FieldTable::default()).await {
        // A deleted exchange has no bindings.
        Err(error) if reply_code(&error) == Some(NOT_FOUND) => Ok(()),
        unbound => unbound.map_err(failure),
    }
}

/// Returns the deliveries up to the first silence.
fn until_silent(channel: Channel, consumer: Consumer, queue: ShortString) -> Deliveries {
    Box::pin(try_unfold(consumer, move |mut consumer: Consumer| {
        let channel = channel.clone();
        let queue = queue.clone();
        async move {
            let delivery = next_unless_silent(&channel, &mut consumer, queue).await?;
            Ok::<_, Failure>(delivery.map(|delivery| (delivery, consumer)))
        }
    }))
}

async fn next_unless_silent(
    channel: &Channel,
    consumer: &mut Consumer,
    queue: ShortString,
) -> Result<Option<Delivery>, Failure> {
    if let Ok(delivery) = timeout(SILENCE, next(consumer)).await {
        return delivery.map(Some);
    }
    // On a slow link, the reply follows whatever is on its way.
    let passive = QueueDeclareOptions::durable().passive();
    channel.queue_declare(queue, passive, FieldTable::default()).await.map_err(failure)?;
    timeout(SILENCE, next(consumer)).await.ok().transpose()
}

/// Deletes the gateway's own queue unless it has a message, and then the records of its count and its binding.
async fn delete(client: &AmqpConnection, queue: &ShortString) -> Result<(), Failure> {
    let channel = client.channel().await?;
    let if_idle = QueueDeleteOptions { if_unused: true, if_empty: true, nowait: false };
    match channel.queue_delete(queue.clone(), if_idle).await {
        Ok(_) => {}
        Err(error) if reply_code(&error) == Some(PRECONDITION_FAILED) => {
            return Err(Failure::unreachable(format!("queue {queue} has received further messages; reconnecting")));
        }
        // A quorum queue cannot be deleted on a condition. It is empty and unbound, so it does no harm.
        Err(error) => {
            tracing::debug!(%queue, %error, "cannot delete a drained AMQP queue");
            return Ok(());
        }
    }

    for suffix in ["acks", "binding"] {
        let record = short_string(&format!("{queue}.{suffix}"))?;
        // The broker may not permit records.
        let _ = channel.queue_delete(record, QueueDeleteOptions::default()).await;
    }
    Ok(())
}

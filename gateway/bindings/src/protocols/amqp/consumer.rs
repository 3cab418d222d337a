//! Consumes a queue or a stream for a subscription.
use super::{
    AmqpConnection, AmqpDestination, PRECONDITION_FAILED,
    acks::{Acks, Blocked, Counter, Disposition},
    body, content_type, declare, failure,
    meter::MemoryMeter,
    rebind, reply_code, short_string,
};
use crate::{
    context::BindingContext,
    error::Failure,
    exchange::Exchange,
    identity::{Identity, MessageId, QueuePosition, StreamPosition, fingerprint},
    limits,
    policy::Admitted,
    subscription::{
        AckWindow,
        Delivery::{First, Redelivered},
        InboundMessage, SubscriptionSink,
    },
};
use futures_util::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use lapin::{
    Channel, Consumer, Queue,
    message::Delivery,
    options::{BasicConsumeOptions, BasicQosOptions, QueueBindOptions, QueueDeclareOptions, QueuePurgeOptions},
    types::{AMQPValue, FieldTable, ShortString},
};
use std::{
    collections::BTreeMap,
    convert::Infallible,
    time::{Duration, UNIX_EPOCH},
};

/// The header with a message's offset in a RabbitMQ stream, and the consumer argument with the first offset.
const STREAM_OFFSET: &str = "x-stream-offset";
/// The reply code with which RabbitMQ refuses to purge a stream.
const NOT_IMPLEMENTED: u16 = 540;
/// The interval and the number of the checks for whether the broker has closed the gateway's previous connection.
const VACANCY_POLL: Duration = Duration::from_millis(50);
const VACANCY_POLLS_MAX: usize = 20;

/// The messages that one channel receives.
pub(super) type Deliveries = BoxStream<'static, Result<Delivery, Failure>>;

/// Consumes a queue until the connection fails. If the form names an exchange, a durable queue called `session` is
/// bound to it.
///
/// # Errors
/// Returns the [`Failure`] that ended the connection.
pub(super) async fn run_subscription(
    context: &BindingContext,
    admitted: &Admitted,
    exchange: &Exchange,
    session: &str,
    sink: &mut SubscriptionSink,
) -> Result<Infallible, Failure> {
    let meter = MemoryMeter::new(limits::KEPT_BYTES_MAX, limits::UNSETTLED_BYTES_MAX);

    let endpoint = sink.connection.endpoint;
    let position = sink.stream_position();
    let started_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;

    // The whole setup, from the connection to the consumer, shares one timeout.
    let opening = async {
        let destination = AmqpDestination::from_target(admitted)?;
        let connect = || AmqpConnection::open(context, admitted, exchange, &destination, meter.clone());
        let mut client = connect().await?;
        let name = destination.queue.as_deref().unwrap_or(session);
        let (channel, mut existed) = declare(&client, client.channel().await?, name).await?;
        // If this attempt fails later, the next one finds the queue that it has declared.
        sink.set_resumed(existed);
        let name = short_string(name)?;
        if sink.needs_renewal() {
            let may_have_copies = destination.queue.is_none() || sink.last_endpoint.is_some_and(|it| it != endpoint);
            if existed && may_have_copies {
                discard_backlog(&channel, &name, sink).await?;
                existed = false;
            }
            sink.set_renewed();
        }
        let mut counter = None;
        if destination.queue.is_none() {
            let (exchange, key) = destination.exchange_and_key()?;
            let options = QueueBindOptions::default();
            let arguments = FieldTable::default();
            channel.queue_bind(name.clone(), exchange, key, options, arguments).await.map_err(failure)?;
            let queue = await_vacancy(&channel, &name).await?;
            let prepared = async {
                rebind::forget_previous(&client, &name, &destination).await?;
                Counter::open(&client, &queue).await
            };
            match Box::pin(prepared).await {
                Ok(opened) => counter = opened,
                Err(Blocked) => client = connect().await?,
            }
        }
        let (channel, consumer) = consume(&client, &name, position, counter.as_ref()).await?;
        let acks = Acks::new(&client, channel, counter);
        Ok::<_, Failure>((client, acks, consumer, existed, destination.queue.is_some()))
    };
    let limit = context.policy.config().attempt_timeout;
    let opened = tokio::time::timeout(limit, opening).await.map_err(|_| Failure::timeout())?;
    // Dropping the connection would close it.
    let (_client, acks, consumer, existed, is_named) = opened?;

    sink.set_resumed(existed);
    sink.connection.is_exclusive = is_named;
    if !std::mem::replace(&mut sink.had_session, true) {
        sink.position.get_or_insert(StreamPosition::Since(started_ms));
    }
    sink.set_established(true);

    // A canceled consumer ends the connection at once, without a wait for the messages that are unsettled.
    let canceled = Failure::unreachable("broker canceled the consumer");
    let deliveries: Deliveries = Box::pin(consumer.map_err(failure).chain(stream::iter([Err(canceled.clone())])));
    deliver(deliveries, acks, &meter, sink).await?;
    Err(canceled)
}

/// Empties a queue that has kept filling while the subscription had ended.
async fn discard_backlog(channel: &Channel, name: &ShortString, sink: &mut SubscriptionSink) -> Result<(), Failure> {
    // A purge spares the messages that an earlier connection still holds. A consumer that stays is someone else's, and
    // has kept the queue from filling.
    if await_vacancy(channel, name).await.is_err() && channel.status().connected() {
        return Ok(());
    }
    match channel.queue_purge(name.clone(), QueuePurgeOptions::default()).await {
        Ok(_) => Ok(()),
        // A stream has nothing to purge. It is read from now on, because it has no position.
        Err(error) if reply_code(&error) == Some(NOT_IMPLEMENTED) => {
            sink.set_renewed();
            Err(Failure::unreachable(format!("{name} is a stream; reconnecting")))
        }
        Err(error) => Err(failure(error)),
    }
}

/// Hands deliveries to the subscriber until they have ended, and all of them are acknowledged.
///
/// # Errors
/// Returns the [`Failure`] that ended the connection early.
pub(super) async fn deliver(
    mut deliveries: Deliveries,
    mut acks: Acks,
    meter: &MemoryMeter,
    sink: &mut SubscriptionSink,
) -> Result<(), Failure> {
    let endpoint = sink.connection.endpoint;
    let mut has_ended = false;

    // A delivery waits until the subscriber has room, while settlements and acknowledgments continue.
    let mut window = AckWindow::new();
    let mut delivered = BTreeMap::<u64, (u64, MessageId)>::new();
    let mut next_number = 0_u64;
    let mut waiting: Option<(Delivery, MessageId, Option<Box<Failure>>)> = None;
    while !has_ended || !delivered.is_empty() || acks.is_due() {
        tokio::select! {
            delivery = deliveries.next(), if !has_ended && waiting.is_none() && !window.is_full() => {
                let Some(delivery) = delivery else {
                    has_ended = true;
                    continue;
                };
                let mut delivery = delivery?;
                let id = message_id(&delivery, acks.add(delivery.delivery_tag, delivery.redelivered));
                let received_bytes = delivery.data.len();
                let fault = body::unwrap(&mut delivery, limits::KEPT_BYTES_MAX).err().map(Box::new);
                meter.shrink(received_bytes.saturating_sub(delivery.data.len()));
                waiting = Some((delivery, id, fault));
            }
            permit = sink.reserve(), if waiting.is_some() => {
                let permit = permit?;
                if let Some((delivery, id, fault)) = waiting.take() {
                    let content_type = content_type(&delivery);
                    let kind = if delivery.redelivered { Redelivered } else { First };
                    let identity = Identity { connection: sink.connection, id, is_redelivered: delivery.redelivered };
                    delivered.insert(next_number, (delivery.delivery_tag, id));
                    next_number = next_number.saturating_add(1);
                    let topic = delivery.routing_key.as_str().to_owned();
                    let message = window.put(delivery.data.into(), content_type);
                    permit.send(Ok(InboundMessage { delivery: kind, identity, topic, fault, ..message }));
                }
            }
            settlement = window.settled() => {
                meter.release(settlement.bytes);
                let Some((tag, id)) = delivered.remove(&settlement.number) else { continue };
                if !settlement.accepted {
                    acks.flush().await;
                    // Closing the connection returns the message to its queue.
                    return Err(Failure::unreachable("message was released without acknowledgment; reconnecting"));
                }
                sink.position = match (id, sink.position) {
                    // A dead letter is settled after later messages.
                    (MessageId::Offset(late), Some(StreamPosition::After { offset, .. })) if late < offset => sink.position,
                    (MessageId::Offset(offset), _) => Some(StreamPosition::After { endpoint, offset }),
                    _ => None,
                };
                // A stream closes the connection of a consumer that rejects a message.
                let is_dead = settlement.is_refused && !matches!(id, MessageId::Offset(_));
                acks.settle(tag, if is_dead { Disposition::DeadLettered } else { Disposition::Acknowledged });
            }
            sent = acks.send(), if acks.is_due() => sent?,
        }
    }
    Ok(())
}

/// Waits until a queue has no consumer. The broker keeps a connection whose loss it has not noticed, together with its
/// unacknowledged messages, and would deliver newer ones before them.
pub(super) async fn await_vacancy(channel: &Channel, name: &ShortString) -> Result<Queue, Failure> {
    for _ in 0..VACANCY_POLLS_MAX {
        let passive = QueueDeclareOptions::durable().passive();
        let queue = channel.queue_declare(name.clone(), passive, FieldTable::default()).await.map_err(failure)?;
        if queue.consumer_count() == 0 {
            return Ok(queue);
        }
        tokio::time::sleep(VACANCY_POLL).await;
    }
    Err(Failure::unreachable(format!("queue {name} still has another consumer; waiting for the broker to drop it")))
}

/// Starts a consumer on a new channel. A stream continues at `position`.
pub(super) async fn consume(
    client: &AmqpConnection,
    queue: &ShortString,
    mut position: Option<StreamPosition>,
    counter: Option<&Counter>,
) -> Result<(Channel, Consumer), Failure> {
    loop {
        let channel = client.channel().await?;
        if counter.is_some() {
            channel.tx_select().await.map_err(failure)?;
        }
        let prefetch = u16::try_from(limits::UNSETTLED_MAX).unwrap_or(u16::MAX);
        channel.basic_qos(prefetch, BasicQosOptions::default()).await.map_err(failure)?;
        let mut arguments = FieldTable::default();
        if let Some(position) = position {
            let start = match position {
                StreamPosition::After { offset, .. } | StreamPosition::Inherited(offset) => {
                    AMQPValue::LongLongInt(i64::try_from(offset.saturating_add(1)).unwrap_or(i64::MAX))
                }
                StreamPosition::Since(unix_ms) => AMQPValue::Timestamp(unix_ms / 1_000),
            };
            arguments.insert(short_string(STREAM_OFFSET)?, start);
        }
        match channel.basic_consume(queue.clone(), short_string("")?, BasicConsumeOptions::default(), arguments).await {
            Ok(consumer) => return Ok((channel, consumer)),
            // The queue is not a stream.
            Err(error) if reply_code(&error) == Some(PRECONDITION_FAILED) && position.take().is_some() => {}
            Err(error) => return Err(failure(error)),
        }
    }
}

pub(super) fn message_id(delivery: &Delivery, position: Option<QueuePosition>) -> MessageId {
    let header = delivery.properties.headers().as_ref().and_then(|headers| headers.inner().get(STREAM_OFFSET));
    match header.and_then(AMQPValue::as_long_long_int).and_then(|offset| u64::try_from(offset).ok()) {
        Some(offset) => MessageId::Offset(offset),
        None => {
            let id = delivery.properties.message_id().as_ref().map(ShortString::as_str);
            let id = id.filter(|id| !id.is_empty()).map(|id| fingerprint([id.as_bytes()]));
            MessageId::Queued { id, position }
        }
    }
}

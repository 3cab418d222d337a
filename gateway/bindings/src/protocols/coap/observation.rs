//! CoAP resource observation (RFC 7641).
//!
//! A confirmable notification is acknowledged only after the subscriber accepts it, so the device retransmits it until
//! then. The registration is renewed before the last notification expires. This restores the observation if the device
//! loses its observers, for example in a restart.
use super::{
    message::{self, request},
    receive_body,
    socket::{CoapSocket, Registration},
};
use crate::{
    binding::Call,
    error::Failure,
    exchange::BindingResponse,
    identity::Identity,
    limits,
    subscription::{AckWindow, Delivery, InboundMessage, SubscriptionSink},
    thing::Operation,
};
use coap_lite::{CoapOption, MessageType, Packet, RequestType};
use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    time::Duration,
};
use tokio::time::{Instant, sleep_until};

/// The default Max-Age (RFC 7252, section 5.10.5), which is also the longest interval between renewals.
const RENEWAL_SECONDS_MAX: u32 = 60;
/// The shortest interval between renewals. It prevents a busy loop when a device sends a Max-Age of zero.
const RENEWAL_SECONDS_MIN: u32 = 5;
/// The time after which any notification counts as newer, regardless of its sequence number (RFC 7641, section 3.4).
const REORDERING_WINDOW: Duration = Duration::from_secs(128);
/// The period in which a notification with the same payload and no newer sequence number counts as a duplicate.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(1);
/// The number of message IDs kept to detect retransmissions. These can arrive for up to EXCHANGE_LIFETIME, but a device
/// has few notifications in flight.
const SEEN_IDS_MAX: usize = 64;

/// Observes a resource until the observation fails.
///
/// # Errors
/// Returns the [`Failure`] that ended the observation. Its code is `RejectedByThing` if the resource is not observable.
pub(super) async fn run_subscription(call: Call<'_>, sink: &mut SubscriptionSink) -> Result<Infallible, Failure> {
    let mut observer = ResourceObserver::new(call).await?;
    let mut window = AckWindow::new();
    // The delivered messages by number, each with the packet to acknowledge if it was confirmable.
    let mut unsettled: BTreeMap<u64, Option<Packet>> = BTreeMap::new();
    let mut next_number = 0_u64;
    let mut waiting: Option<(BindingResponse, Option<Packet>, Delivery)> = None;
    loop {
        tokio::select! {
            state = observer.next(), if waiting.is_none() && !window.is_full() => {
                let (response, confirmable) = state?;
                // An event resource may be empty until the first event occurs.
                let is_last_event = !sink.is_established() && !observer.is_property;
                let is_empty = is_last_event && response.body.is_empty();
                sink.set_established(true);
                if is_empty {
                    if let Some(packet) = confirmable {
                        observer.acknowledge(&packet).await?;
                    }
                } else {
                    // The response to a registration repeats the last event, which may have been received before a
                    // restart.
                    let delivery = if is_last_event { Delivery::Retained } else { Delivery::First };
                    waiting = Some((response, confirmable, delivery));
                }
            }
            permit = sink.reserve(), if waiting.is_some() => {
                let permit = permit?;
                if let Some((response, confirmable, delivery)) = waiting.take() {
                    unsettled.insert(next_number, confirmable);
                    next_number = next_number.saturating_add(1);
                    let identity = Identity { connection: sink.connection, ..Identity::default() };
                    let message = window.put(response.body, response.content_type);
                    permit.send(Ok(InboundMessage { delivery, identity, ..message }));
                }
            }
            settlement = window.settled() => {
                let Some(confirmable) = unsettled.remove(&settlement.number) else { continue };
                if !settlement.accepted {
                    return Err(Failure::unreachable("message was released without acknowledgment; registering again"));
                }
                if let Some(packet) = confirmable {
                    observer.acknowledge(&packet).await?;
                }
            }
        }
    }
}

/// The client state of one resource observation.
struct ResourceObserver {
    socket: CoapSocket,
    template: Packet,
    /// Whether the resource is a property. Only the newest state of a property matters, whereas every event is
    /// delivered.
    is_property: bool,
    registration: Option<Registration>,
    renewal: Instant,
    last: Option<(u32, Instant)>,
    last_body: Option<BindingResponse>,
    /// The message IDs of recent notifications, and whether each has been acknowledged.
    seen: VecDeque<(u16, bool)>,
    /// A notification whose remaining blocks have not been fetched yet.
    pending: Option<Packet>,
}

impl ResourceObserver {
    async fn new(call: Call<'_>) -> Result<Self, Failure> {
        let mut socket = CoapSocket::connect(call).await?;
        let template = request(call.admitted.target(), RequestType::Get)?;
        let registration = Some(socket.register(observe_request(&template))?);
        Ok(Self {
            socket,
            template,
            is_property: call.exchange.operation == Operation::ObserveProperty,
            registration,
            renewal: renewal(RENEWAL_SECONDS_MAX),
            last: None,
            last_body: None,
            seen: VecDeque::new(),
            pending: None,
        })
    }

    /// Returns the next state or event, with the packet to acknowledge for it.
    ///
    /// This method is cancel safe: the next call resumes a partially fetched notification.
    async fn next(&mut self) -> Result<(BindingResponse, Option<Packet>), Failure> {
        loop {
            if let Some(packet) = self.pending.clone() {
                let fetched = receive_body(&mut self.socket, &self.template, packet.clone(), limits::UPLINK_BYTES_MAX);
                let response = fetched.await;
                self.pending = None;
                let response = response?;
                // Skip a renewal response that repeats the last payload.
                if packet.header.get_type() == MessageType::Acknowledgement
                    && self.last_body.as_ref() == Some(&response)
                {
                    continue;
                }
                let confirmable = (packet.header.get_type() == MessageType::Confirmable).then_some(packet);
                self.last_body = Some(response.clone());
                return Ok((response, confirmable));
            }
            let wake = self.registration.as_ref().map_or(self.renewal, Registration::next);
            tokio::select! {
                packet = self.socket.next() => self.handle_packet(packet?).await?,
                () = sleep_until(wake) => match &mut self.registration {
                    Some(registration) => self.socket.repeat(registration).await?,
                    None => self.registration = Some(self.socket.register(observe_request(&self.template))?),
                },
            }
        }
    }

    /// Handles an incoming packet. A notification that should be delivered is stored in `pending`.
    async fn handle_packet(&mut self, packet: Packet) -> Result<(), Failure> {
        let kind = packet.header.get_type();
        let is_registration_reply =
            self.registration.as_ref().is_some_and(|registration| registration.id == packet.header.message_id)
                && matches!(kind, MessageType::Acknowledgement | MessageType::Reset);
        if is_registration_reply {
            if kind == MessageType::Reset {
                return Err(Failure::rejected("device sent a CoAP reset"));
            }
            self.registration = None;
            self.renewal = renewal(RENEWAL_SECONDS_MAX);
        }

        if !self.socket.is_notification(&packet) {
            return self.socket.reject(&packet).await;
        }
        if kind == MessageType::Acknowledgement && !is_registration_reply {
            return Ok(());
        }

        // Any response with our token shows that the device received the registration.
        self.registration = None;
        if kind == MessageType::Confirmable {
            match self.seen.iter().find(|(id, _)| *id == packet.header.message_id) {
                // This is a retransmission of a notification that the subscriber has not accepted yet.
                Some((_, false)) => return Ok(()),
                Some((_, true)) => return self.socket.acknowledge(&packet).await,
                None => {
                    self.seen.push_back((packet.header.message_id, false));
                    if self.seen.len() > SEEN_IDS_MAX {
                        self.seen.pop_front();
                    }
                }
            }
        }

        self.renewal = renewal(message::max_age(&packet).unwrap_or(RENEWAL_SECONDS_MAX));
        let Some(sequence) = message::sequence(&packet) else {
            // A response without the Observe option ends the observation. It carries an error or a one-time state.
            self.socket.acknowledge(&packet).await?;
            receive_body(&mut self.socket, &self.template, packet, limits::UPLINK_BYTES_MAX).await?;
            return Err(match self.last {
                None => Failure::rejected("resource is not observable"),
                Some(_) => Failure::unreachable("device ended the observation"),
            });
        };

        let is_stale = self.last.is_some_and(|(last, when)| {
            !is_registration_reply && when.elapsed() < REORDERING_WINDOW && !message::is_newer(last, sequence)
        });
        // node-coap, which node-wot uses, adds an observer for each renewal and notifies all of them. Cancel the extra
        // ones.
        let is_duplicate = self.last.is_some_and(|(_, when)| when.elapsed() < DUPLICATE_WINDOW)
            && self.last_body.as_ref().is_some_and(|last| last.body == packet.payload);
        if is_stale && is_duplicate {
            return self.socket.reset(&packet).await;
        }
        if is_stale && self.is_property {
            return self.acknowledge(&packet).await;
        }
        if !is_stale {
            self.last = Some((sequence, Instant::now()));
        }
        self.pending = Some(packet);
        Ok(())
    }

    /// Acknowledges a notification, so that the device stops retransmitting it.
    async fn acknowledge(&mut self, packet: &Packet) -> Result<(), Failure> {
        for (id, acknowledged) in &mut self.seen {
            *acknowledged |= *id == packet.header.message_id;
        }
        self.socket.acknowledge(packet).await
    }
}

fn observe_request(template: &Packet) -> Packet {
    let mut packet = template.clone();
    packet.add_option(CoapOption::Observe, Vec::new());
    packet
}

fn renewal(seconds: u32) -> Instant {
    let seconds = seconds.clamp(RENEWAL_SECONDS_MIN, RENEWAL_SECONDS_MAX);
    Instant::now() + Duration::from_secs(u64::from(seconds))
}

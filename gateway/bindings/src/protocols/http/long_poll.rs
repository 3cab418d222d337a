//! HTTP subscriptions by long polling (RFC 6202). The device responds when it has new data. Events that occur between
//! two requests are lost.
use super::{request, round_trip};
use crate::{
    binding::Call,
    error::{Failure, FailureCode},
    exchange::BindingResponse,
    identity::Identity,
    limits,
    subscription::{AckWindow, Delivery, InboundMessage, SubscriptionSink},
    transport,
};
use std::{convert::Infallible, pin::pin, time::Duration};
use tokio::time::{Instant, sleep_until, timeout};

/// The time after which a pending request is reissued, in case the connection has died silently.
const WAIT_MAX: Duration = Duration::from_secs(120);
/// The minimum interval between two requests.
const PERIOD_MIN: Duration = Duration::from_millis(100);
/// The minimum interval after a response without new data.
const IDLE_PERIOD_MIN: Duration = Duration::from_secs(1);

/// Sends one request and waits for its response.
async fn poll(call: Call<'_>, sink: &SubscriptionSink) -> Result<BindingResponse, Failure> {
    let Call { context, admitted, exchange } = call;
    let request = request(&context.policy, admitted, exchange)?;
    let connecting = timeout(context.policy.config().attempt_timeout, transport::connect(context, admitted));
    let transport = connecting.await.map_err(|_| Failure::unreachable("timed out while connecting"))??;
    let mut response = pin!(round_trip(transport, request, limits::RESPONSE_BYTES_MAX));
    if let Ok(response) = timeout(IDLE_PERIOD_MIN, &mut response).await {
        return response;
    }
    // A server that holds the request has accepted the subscription.
    sink.set_established(true);
    response.await
}

/// Polls repeatedly until a request fails.
pub(super) async fn run_subscription(call: Call<'_>, sink: &mut SubscriptionSink) -> Result<Infallible, Failure> {
    let mut window = AckWindow::new();
    let mut last = None;
    loop {
        while window.is_full() {
            window.settled().await;
        }
        let started = Instant::now();
        let response = match timeout(WAIT_MAX, poll(call, sink)).await {
            Ok(Ok(response)) => Some(response),
            Ok(Err(failure)) if failure.code != FailureCode::Timeout => return Err(failure),
            _ => None,
        };
        sink.set_established(true);
        // If the form does not specify `longpoll`, the server may always respond immediately with the current value.
        let is_polled = call.exchange.form.subprotocol.is_none() && started.elapsed() < IDLE_PERIOD_MIN;
        let is_repeated = |response: &BindingResponse| is_polled && last.as_ref() == Some(&response.body);
        let Some(response) = response.filter(|response| !response.body.is_empty() && !is_repeated(response)) else {
            sleep_until(started + IDLE_PERIOD_MIN).await;
            continue;
        };
        if response.body.len() > limits::UPLINK_BYTES_MAX {
            return Err(Failure::too_large_for(limits::UPLINK_BYTES_MAX));
        }
        // The first poll returns the current value, which an earlier connection may have delivered.
        let delivery = if is_polled && last.is_none() { Delivery::Retained } else { Delivery::First };
        let identity = Identity { connection: sink.connection, ..Identity::default() };
        last = Some(response.body.clone());
        let message = InboundMessage { delivery, identity, ..window.put(response.body, response.content_type) };
        sink.reserve().await?.send(Ok(message));
        sleep_until(started + PERIOD_MIN).await;
    }
}

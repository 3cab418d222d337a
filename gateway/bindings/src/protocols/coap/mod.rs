//! The CoAP binding over UDP and DTLS (RFC 7252), with observation (RFC 7641) and block-wise transfer (RFC 7959).
//!
//! Requests are confirmable and are retransmitted with exponential backoff until acknowledged. Each exchange uses its
//! own socket, connected to the admitted address, so datagrams from other hosts are ignored.
mod datagrams;
mod message;
mod observation;
mod socket;

use crate::{
    binding::{Binding, Call},
    command::Stage,
    error::{Failure, FailureCode},
    exchange::{BindingResponse, Exchange},
    limits,
    policy::Policy,
    polling,
    profile::{CommandDelivery, MessageDelivery, Profile, SchemeSpec},
    sampling::{INTERVAL_TERM, Schedule},
    subscription::SubscriptionSink,
    target::{Target, check_traversal},
    thing::{Form, Operation, Security},
};
use async_trait::async_trait;
use coap_lite::{CoapOption, MessageClass, Packet, RequestType, ResponseType};
use message::{BlockOption, content_format, request, response_content_type};
use serde_json::Value;
use socket::CoapSocket;
use std::convert::Infallible;

/// The payload size of outgoing blocks. It fits into an IPv6 datagram together with the options.
const BLOCK_BYTES: usize = 1_024;
/// The maximum number of blocks in a body, enough for the largest response in 64-byte blocks.
const BLOCKS_MAX: usize = limits::RESPONSE_BYTES_MAX / 64;

pub(super) static PROFILE: Profile = Profile {
    binding: &CoapBinding,
    name: "CoAP",
    messages: MessageDelivery::Latest,
    commands: CommandDelivery::Keyed,
    schemes: &[
        SchemeSpec { name: "coap", default_port: 5683, has_tls: false },
        SchemeSpec { name: "coaps", default_port: 5684, has_tls: true },
    ],
    prefix: "cov",
    vocabularies: &[
        "https://www.w3.org/2019/wot/cov#",
        "https://www.w3.org/2019/wot/coap#",
        "http://www.example.org/coap-binding#",
    ],
    method_terms: &["cov:method", "cov:methodName"],
    section: None,
};

/// The CoAP binding.
#[derive(Debug)]
struct CoapBinding;

#[async_trait]
impl Binding for CoapBinding {
    fn locate(&self, target: &mut Target, form: &Form, _: Operation) -> Result<(), Failure> {
        Schedule::of(form, INTERVAL_TERM)?;
        check_traversal(target)
    }

    fn check_security(&self, policy: &Policy, target: &Target, security: &[Security]) -> Result<(), Failure> {
        let is_secure = target.scheme.has_tls();
        if !security
            .iter()
            .all(|scheme| *scheme == Security::NoSec || is_secure && *scheme == Security::Other("psk".into()))
        {
            return Err(Failure::unsupported("coap forms support only the nosec security scheme, and coaps forms psk"));
        }
        if is_secure { datagrams::PreSharedKey::of(policy, target).map(drop) } else { Ok(()) }
    }

    async fn perform(&self, call: Call<'_>) -> Result<BindingResponse, Failure> {
        perform(call).await
    }

    async fn subscribe(&self, call: Call<'_>, _: &str, sink: &mut SubscriptionSink) -> Result<Infallible, Failure> {
        if call.exchange.form.terms.contains_key(INTERVAL_TERM) {
            let template = &request(call.admitted.target(), RequestType::Get)?;
            let fetch = move || async move {
                let mut socket = CoapSocket::connect(call).await?;
                let first = socket.exchange(template.clone()).await?;
                receive_body(&mut socket, template, first, limits::UPLINK_BYTES_MAX).await
            };
            return polling::run_subscription(call, sink, fetch).await;
        }
        observation::run_subscription(call, sink).await
    }

    /// UDP has no connection, so this requests the list of resources (RFC 6690). Any response proves that the device
    /// is there.
    async fn probe(&self, call: Call<'_>) -> Result<Vec<String>, Failure> {
        let target = Target { path: "/.well-known/core".to_owned(), query: None, ..call.admitted.target().clone() };
        let mut socket = CoapSocket::connect(call).await?;
        socket.exchange(request(&target, RequestType::Get)?).await.map(|_| Vec::new())
    }
}

/// Executes one read, write or invocation over CoAP.
///
/// # Errors
/// Returns a [`Failure`] with the code to report on chain.
async fn perform(call: Call<'_>) -> Result<BindingResponse, Failure> {
    let Call { admitted, exchange, .. } = call;
    let method = method(exchange)?;
    let mut socket = CoapSocket::connect(call).await?;
    let mut template = request(admitted.target(), method)?;

    // An explicit Content-Format number in the form takes precedence, because the media type may not be in the table.
    let named = |term: &str| exchange.form.terms.get(term).and_then(Value::as_u64).and_then(|n| n.try_into().ok());
    let wanted = named("cov:accept")
        .or_else(|| content_format(&exchange.form.response_type).filter(|_| exchange.form.has_response_type));
    if let Some(format) = wanted {
        template.add_option(CoapOption::Accept, message::uint(format));
    }
    // CoAP has no option for an idempotency key, so the key goes into the body.
    let body = exchange.body_with_key();
    if body.is_some()
        && let Some(format) = named("cov:contentFormat").or_else(|| content_format(&exchange.form.content_type))
    {
        template.add_option(CoapOption::ContentFormat, message::uint(format));
    }
    let body = body.unwrap_or_default();

    // Some servers, such as libcoap's example, execute a retransmission again.
    socket.retransmits = exchange.is_repeatable();
    exchange.begin_command().await?;
    let mut response = match send_body(&mut socket, &template, body.clone()).await {
        // The host has rejected the only datagram.
        Err(failure) if failure.code == FailureCode::Unreachable && socket.is_untouched() => {
            return Err(exchange.handover.fail(Stage::Unsent, failure));
        }
        response => response?,
    };
    // Constrained devices may not support content negotiation. After 4.02 (Bad Option) or 4.06 (Not Acceptable), retry
    // without Accept.
    if wanted.is_some() && matches!(u8::from(response.header.code), 0x82 | 0x86) {
        template.clear_option(CoapOption::Accept);
        response = send_body(&mut socket, &template, body).await?;
    }

    // Some response codes prove that the device has not executed the command.
    match u8::from(response.header.code) {
        // 5.03 (Service Unavailable)
        0xa3 => exchange.handover.reach(Stage::Unsent),
        0x80..=0x9f => exchange.handover.reach(Stage::Refused),
        _ => {}
    }
    receive_body(&mut socket, &template, response, limits::RESPONSE_BYTES_MAX).await
}

fn method(exchange: &Exchange) -> Result<RequestType, Failure> {
    let named = exchange.form.method(&PROFILE);
    Ok(match (named, exchange.operation) {
        (Some("GET"), _) | (None, Operation::ReadProperty) => RequestType::Get,
        (Some("PUT"), _) | (None, Operation::WriteProperty) => RequestType::Put,
        (Some("POST"), _) | (None, Operation::InvokeAction) => RequestType::Post,
        (Some("DELETE"), _) => RequestType::Delete,
        (Some(other), _) => return Err(Failure::unsupported(format!("unsupported CoAP method {other}"))),
        (None, Operation::ObserveProperty | Operation::SubscribeEvent) => {
            return Err(Failure::unsupported("this operation requires a subscription"));
        }
    })
}

/// Sends a body, block-wise if it is large, and returns the response to the last block.
async fn send_body(socket: &mut CoapSocket, template: &Packet, body: Vec<u8>) -> Result<Packet, Failure> {
    if body.len() <= BLOCK_BYTES {
        let mut packet = template.clone();
        packet.payload = body;
        return socket.exchange(packet).await;
    }
    let mut size = BLOCK_BYTES;
    let mut sent = 0_usize;
    loop {
        let end = sent.saturating_add(size).min(body.len());
        let block = BlockOption { number: sent / size, more: end < body.len(), size };
        let mut packet = template.clone();
        packet.payload = body.get(sent..end).unwrap_or_default().to_vec();
        packet.add_option(CoapOption::Block1, block.encode());
        let response = socket.exchange(packet).await?;
        if response.header.code != MessageClass::Response(ResponseType::Continue) || !block.more {
            return Ok(response);
        }
        // The device may request smaller blocks, but not larger ones.
        let wanted = BlockOption::from_packet(&response, CoapOption::Block1).map_or(size, |block| block.size);
        size = wanted.min(size);
        sent = end;
    }
}

/// Returns the complete body of a response, fetching any remaining blocks.
async fn receive_body(
    socket: &mut CoapSocket,
    template: &Packet,
    first: Packet,
    bytes_max: usize,
) -> Result<BindingResponse, Failure> {
    check_code(&first)?;
    let content_type = response_content_type(&first);
    let tag = first.get_first_option(CoapOption::ETag).cloned();
    let mut block = BlockOption::from_packet(&first, CoapOption::Block2);
    if block.as_ref().is_some_and(|block| block.number != 0) {
        return Err(Failure::malformed("response does not start with block 0"));
    }
    let mut body = first.payload;
    let mut blocks = 1_usize;
    while let Some(last) = block.filter(|block| block.more) {
        if body.len() > bytes_max || blocks >= BLOCKS_MAX {
            return Err(Failure::too_large_for(bytes_max));
        }
        let mut packet = template.clone();
        packet.clear_option(CoapOption::ContentFormat);
        let wanted = BlockOption { number: body.len() / last.size, more: false, size: last.size };
        if wanted.number.saturating_mul(last.size) != body.len() {
            return Err(Failure::malformed("response block is shorter than its declared size"));
        }
        packet.add_option(CoapOption::Block2, wanted.encode());
        let next = socket.exchange(packet).await?;
        check_code(&next)?;
        if next.get_first_option(CoapOption::ETag) != tag.as_ref() {
            let changed = Failure::malformed("resource changed during the block-wise transfer");
            return Err(Failure { transient: true, ..changed });
        }
        block = BlockOption::from_packet(&next, CoapOption::Block2);
        if block.as_ref().is_none_or(|block| block.number.saturating_mul(block.size) != body.len()) {
            return Err(Failure::malformed("received a different block than requested"));
        }
        body.extend_from_slice(&next.payload);
        blocks = blocks.saturating_add(1);
    }
    if body.len() > bytes_max {
        return Err(Failure::too_large_for(bytes_max));
    }
    Ok(BindingResponse { content_type, body: body.into(), is_retained: false })
}

fn check_code(response: &Packet) -> Result<(), Failure> {
    let code = u8::from(response.header.code);
    let reason = format!("device responded with CoAP {}.{:02}", code >> 5, code & 0x1f);
    match code {
        0x41..=0x5f => Ok(()),
        // 5.02, 5.03 and 5.04 indicate a temporary upstream failure.
        0xa2 | 0xa3 => Err(Failure::new(FailureCode::Unreachable, reason)),
        0xa4 => Err(Failure::new(FailureCode::Timeout, reason)),
        0x80.. => Err(Failure::new(FailureCode::RejectedByThing, reason)),
        _ => Err(Failure::malformed(reason)),
    }
}

//! The registration of the AMQP binding, its forms and its connection check.
//!
//! The path of a target is `/vhost/queue` or `/vhost/exchange/routing-key`, and the default virtual host is `%2F`.
use super::{
    AmqpConnection, AmqpDestination, MemoryMeter, NOT_FOUND, consumer::run_subscription, declare, drain::drain,
    failure, perform, reply_code, short_string,
};
use crate::{
    binding::{Binding, Call},
    device_field::{DEVICE_FIELD_TERM, DeviceField},
    error::Failure,
    exchange::BindingResponse,
    limits,
    policy::Policy,
    profile::{CommandDelivery, MessageDelivery, Profile, SchemeSpec},
    session::SessionKind,
    subscription::SubscriptionSink,
    target::{Target, check_encoding},
    thing::{Form, Operation, Security},
};
use async_trait::async_trait;
use lapin::{
    ExchangeKind,
    options::{ExchangeDeclareOptions, QueueDeclareOptions, QueueDeleteOptions},
    types::FieldTable,
};
use std::convert::Infallible;
use url::Url;

/// Returns whether a queue has the name that a gateway gives to the queue of a subscription, or to its record of
/// acknowledgments or its binding. Anyone can derive these names from the chain.
fn is_gateway_queue(name: &str) -> bool {
    let digits = name.strip_suffix(".acks").or(name.strip_suffix(".binding")).unwrap_or(name).strip_prefix("pv");
    digits.is_some_and(|digits| digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Opens a connection that consumes nothing.
async fn connect(call: Call<'_>, destination: &AmqpDestination) -> Result<AmqpConnection, Failure> {
    let meter = MemoryMeter::new(limits::RESPONSE_BYTES_MAX, limits::RESPONSE_BYTES_MAX);
    AmqpConnection::open(call.context, call.admitted, call.exchange, destination, meter).await
}

pub(crate) static PROFILE: Profile = Profile {
    binding: &AmqpBinding,
    name: "AMQP 0-9-1",
    messages: MessageDelivery::Queued,
    commands: CommandDelivery::Keyed,
    schemes: &[
        SchemeSpec { name: "amqp", default_port: 5672, has_tls: false },
        SchemeSpec { name: "amqps", default_port: 5671, has_tls: true },
    ],
    prefix: "amqv",
    vocabularies: &[],
    method_terms: &[],
    section: None,
};

/// The AMQP binding.
#[derive(Debug)]
struct AmqpBinding;

#[async_trait]
impl Binding for AmqpBinding {
    fn check_url(&self, url: &Url) -> Result<(), Failure> {
        // The default virtual host is named `/`, so a leading `%2F` is legitimate.
        let lower = url.path().to_ascii_lowercase();
        check_encoding(lower.strip_prefix("/%2f").unwrap_or(&lower))
    }

    fn locate(&self, target: &mut Target, form: &Form, _: Operation) -> Result<(), Failure> {
        let written = target.names()?;
        let vhost = written.first().filter(|vhost| !vhost.is_empty()).map_or("/", String::as_str);
        let terms = (form.term("amqv:queue"), form.term("amqv:exchange"), form.term("amqv:routingKey"));
        let names = match (terms, written.as_slice()) {
            ((Some(queue), None, None), _) => vec![vhost, queue],
            ((None, Some(exchange), key), _) => vec![vhost, exchange, key.unwrap_or_default()],
            ((None, None, None), [_, queue]) => vec![vhost, queue.as_str()],
            ((None, None, None), [_, exchange, key]) => vec![vhost, exchange.as_str(), key.as_str()],
            _ => return Err(Failure::malformed("an AMQP form must name either a queue or an exchange")),
        };
        if let [_, queue] | [_, "" | "amq.default", queue] = names.as_slice()
            && is_gateway_queue(queue)
        {
            return Err(Failure::not_allowed(format!("the queue {queue} belongs to a gateway; name another one")));
        }
        target.set_segments(&names, "*#")
    }

    fn locate_fleet(&self, target: &mut Target, form: &mut Form) -> Result<(), Failure> {
        self.locate(target, form, Operation::SubscribeEvent)?;
        if !DeviceField::is_named(form) || target.names()?.iter().any(|name| name.contains("{{")) {
            return Err(Failure::unsupported(format!(
                "a fleet over AMQP needs one queue or routing key for all devices, and {DEVICE_FIELD_TERM}"
            )));
        }
        Ok(())
    }

    fn check_security(&self, policy: &Policy, target: &Target, security: &[Security]) -> Result<(), Failure> {
        policy.login(target, security).map(drop)
    }

    async fn perform(&self, call: Call<'_>) -> Result<BindingResponse, Failure> {
        perform(call).await
    }

    async fn subscribe(
        &self,
        call: Call<'_>,
        session: &str,
        sink: &mut SubscriptionSink,
    ) -> Result<Infallible, Failure> {
        run_subscription(call.context, call.admitted, call.exchange, session, sink).await
    }

    fn session_kind(&self, target: &Target) -> Option<SessionKind> {
        match target.names().ok()?.as_slice() {
            [_vhost, _queue] => Some(SessionKind::NamedQueue),
            [_vhost, _exchange, _key] => Some(SessionKind::OwnQueue),
            _ => None,
        }
    }

    async fn open_empty_session(&self, call: Call<'_>, session: &str) -> Result<bool, Failure> {
        let client = connect(call, &AmqpDestination::from_target(call.admitted)?).await?;
        let (_, has_existed) = declare(&client, client.channel().await?, session).await?;
        Ok(has_existed)
    }

    async fn delete_session(&self, call: Call<'_>, session: &str) -> Result<(), Failure> {
        let client = connect(call, &AmqpDestination::from_target(call.admitted)?).await?;
        let channel = client.channel().await?;
        channel.queue_delete(short_string(session)?, QueueDeleteOptions::default()).await.map(drop).map_err(failure)
    }

    async fn drain(&self, call: Call<'_>, session: &str, sink: &mut SubscriptionSink) -> Result<(), Failure> {
        drain(call, session, sink).await
    }

    /// Logs in, and looks up the queue or exchange without declaring it.
    async fn probe(&self, call: Call<'_>) -> Result<Vec<String>, Failure> {
        let destination = AmqpDestination::from_target(call.admitted)?;
        let client = connect(call, &destination).await?;
        let channel = client.channel().await?;
        let Some(queue) = &destination.queue else {
            let options = ExchangeDeclareOptions { passive: true, ..Default::default() };
            let name = short_string(&destination.exchange)?;
            let found = channel.exchange_declare(name, ExchangeKind::Topic, options, FieldTable::default()).await;
            return found.map(|()| Vec::new()).map_err(failure);
        };
        let passive = QueueDeclareOptions::durable().passive();
        Ok(match channel.queue_declare(short_string(queue)?, passive, FieldTable::default()).await {
            Ok(found) if found.consumer_count() > 0 && call.exchange.operation.is_subscription() => vec![format!(
                "{queue} already has a consumer. Unless that is this gateway or the queue is a stream, each of them \
                 gets only a part of the messages; name an exchange instead"
            )],
            Ok(_) => Vec::new(),
            Err(error) if reply_code(&error) == Some(NOT_FOUND) => {
                vec![format!("the queue {queue} does not exist yet; the gateway declares it")]
            }
            Err(error) => return Err(failure(error)),
        })
    }
}

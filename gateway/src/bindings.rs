//! The entry point to the protocol bindings. Selects a form, then executes a request or starts a subscription.
use crate::{
    DescriptionOrigin, Input, Operation, Thing, amqp, coap, compression,
    config::GatewayConfig,
    error::{Failure, FailureCode, GatewayError},
    exchange::{BindingContext, BindingResponse, Exchange},
    http,
    identity::{StreamPosition, fingerprint},
    ipfs::{self, IpfsContent},
    mqtt,
    policy::{Admitted, Policy, Resolve},
    subscription::{Subscription, SubscriptionSink},
    target::{Scheme, Target},
    telegram::Decryptor,
    tenant::{Principal, Scope, Tenants},
    tls::Tls,
};
use alloy_primitives::{hex, keccak256};
use std::{net::SocketAddr, sync::Arc};

/// The gateway's protocol bindings, restricted by the operator's policy.
#[derive(Clone)]
pub struct Bindings {
    config: Arc<GatewayConfig>,
    resolver: Arc<dyn Resolve>,
    tls: Arc<Tls>,
    tenants: Arc<Tenants>,
}

impl Bindings {
    /// Creates the bindings for `config`, using `resolver` for DNS lookups.
    ///
    /// # Errors
    /// Returns [`GatewayError::Field`] if a configured certificate or a `[[tenant]]` section is invalid.
    pub fn new(config: GatewayConfig, resolver: impl Resolve + 'static) -> Result<Self, GatewayError> {
        let (tls, tenants) = (Arc::new(Tls::new(&config)?), Arc::new(Tenants::new(&config)?));
        Ok(Self { config: Arc::new(config), resolver: Arc::new(resolver), tls, tenants })
    }

    /// Returns the tenants that the configuration names.
    pub fn tenants(&self) -> &Arc<Tenants> {
        &self.tenants
    }

    /// Returns the prices that the configuration sets.
    pub(crate) fn fees(&self) -> crate::config::FeeSettings {
        self.config.fees
    }

    /// Returns the context for one operation. It exposes only the rules and credentials that serve `origin`.
    fn context(&self, origin: Option<DescriptionOrigin>, operation: Operation) -> BindingContext {
        let policy = Policy::new(self.config.clone(), self.resolver.clone(), Scope::new(origin, operation));
        BindingContext { policy, tls: self.tls.clone() }
    }

    /// Checks that the thing has a form for an operation that the allow list and the credentials cover. DNS records
    /// can change, so the resolved address is only checked when a connection is made.
    ///
    /// # Errors
    /// Returns the most informative [`Failure`] if no form is usable.
    pub(crate) async fn check(&self, thing: &Thing, operation: Operation, affordance: &str) -> Result<(), Failure> {
        let (context, input) = (self.context(thing.origin, operation), Input::default());
        let check = |policy: Policy, target| std::future::ready(policy.check_allow_list(&target));
        context.choose_by(thing, operation, affordance, &input, [0; 32], check).await.map(drop)
    }

    /// Selects the form for an operation without connecting. Returns the URL that the allow list is matched against and
    /// the socket address that would be used.
    ///
    /// # Errors
    /// Returns the most informative [`Failure`] if no form is usable.
    pub async fn locate(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
    ) -> Result<(String, SocketAddr), Failure> {
        let context = self.context(thing.origin, operation);
        let (admitted, _) = context.choose(thing, operation, affordance, input, [0; 32]).await?;
        Ok((admitted.target().to_string(), admitted.address()))
    }

    /// Makes one attempt at an operation, using the first form that the gateway supports and the operator allows.
    ///
    /// The attempt times out after [`crate::limits::ATTEMPT_TIMEOUT`] or the configured shorter limit. `key` is the
    /// request's idempotency key, which lets the device ignore a repeated command.
    ///
    /// # Errors
    /// Returns a [`Failure`] with the code to report on chain.
    pub async fn perform(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
        key: [u8; 32],
    ) -> Result<BindingResponse, Failure> {
        let context = &self.context(thing.origin, operation);
        let decryptor = Decryptor::for_affordance(&context.policy.config().keys, thing, operation, affordance, input)?;
        let attempt = async {
            let (admitted, exchange) = context.choose(thing, operation, affordance, input, key).await?;
            let context = &context.for_form(admitted.target(), &exchange.form);
            match admitted.target().scheme {
                Scheme::Http | Scheme::Https => http::perform(context, &admitted, &exchange).await,
                Scheme::Coap => coap::perform(&admitted, &exchange).await,
                Scheme::Mqtt | Scheme::Mqtts => mqtt::perform(context, &admitted, &exchange).await,
                Scheme::Amqp | Scheme::Amqps => amqp::perform(context, &admitted, &exchange).await,
            }
        };
        // The future contains the binding's buffers. Box it to keep the callers' futures small.
        let attempt = Box::pin(tokio::time::timeout(context.policy.config().attempt_timeout, attempt));
        let mut response = attempt.await.unwrap_or_else(|_| Err(Failure::timeout()))?;
        if compression::is_enabled(thing, operation, affordance)
            && let Some(plain) = compression::decompress(&response.body, crate::limits::RESPONSE_BYTES_MAX)?
        {
            response.body = plain.into();
        }
        let Some(decryptor) = decryptor else { return Ok(response) };
        Ok(BindingResponse { body: decryptor.decrypt(&response.body)?, content_type: None, ..response })
    }

    /// Fetches a byte range of a file from the configured IPFS gateways, together with the blocks that prove it.
    ///
    /// `id` is a content identifier (CID) in binary or text form. A `length` of 0 reads to the end of the file. Every
    /// block is verified against its hash, so the result does not depend on trust in any gateway.
    ///
    /// # Errors
    /// Returns [`FailureCode::Malformed`] if the data does not match the CID, and [`FailureCode::TooLarge`] if the
    /// proof exceeds [`crate::limits::CONTENT_BYTES_MAX`].
    pub async fn content(
        &self,
        principal: Principal,
        id: &[u8],
        offset: u64,
        length: u64,
    ) -> Result<IpfsContent, Failure> {
        let range = ipfs::ContentRequest::parse(id, offset, length)?;
        let context = self.context(Some(DescriptionOrigin::Owner(principal)), Operation::ReadProperty);
        let attempt = Box::pin(tokio::time::timeout(self.config.attempt_timeout, ipfs::fetch(&context, &range)));
        attempt.await.unwrap_or_else(|_| Err(Failure::timeout()))
    }

    /// Subscribes to a property ([`Operation::ObserveProperty`]) or an event ([`Operation::SubscribeEvent`]).
    ///
    /// The first supported and allowed form is used: a persistent MQTT session, a durable AMQP queue, CoAP observation
    /// or HTTP long polling. [`Thing::followed`] lists the affordances that can be subscribed to.
    ///
    /// `gateway` must identify this gateway uniquely and stay the same across restarts; its account address is
    /// suitable. The broker queues messages under this name while the gateway is offline. Two gateways with the same
    /// name would consume each other's messages.
    ///
    /// A message is not acknowledged until [`crate::AckHandle::accept`] is called. Dropping the handle causes a
    /// redelivery, so every message that a broker queues is delivered at least once, even across restarts. A connection
    /// failure appears as an error in the stream. The subscription then reconnects, resolving the host and checking the
    /// policy again.
    ///
    /// ```ignore
    /// let mut messages = bindings.subscribe(&thing, Operation::SubscribeEvent, "delivered", "0x51…e2").await?;
    /// while let Some(message) = messages.next().await {
    ///     match message {
    ///         Ok(message) => {
    ///             publish(&message.body).await?;      // stored durably, or permanently rejected
    ///             message.ack_handle.accept();
    ///         }
    ///         Err(failure) => warn!(%failure),        // the stream continues unless the failure is permanent
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// Returns a [`Failure`] if no form is usable. An unreachable broker is reported through the stream instead.
    pub async fn subscribe(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        gateway: &str,
    ) -> Result<Subscription, Failure> {
        self.resume(thing, operation, affordance, gateway, None).await
    }

    /// Subscribes like [`Self::subscribe`]. A RabbitMQ stream keeps no position for its consumers, so it continues
    /// after `position`, or with new messages if there is none.
    ///
    /// # Errors
    /// Returns a [`Failure`] if no form is usable.
    pub async fn resume(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        gateway: &str,
        position: Option<StreamPosition>,
    ) -> Result<Subscription, Failure> {
        if !operation.is_subscription() {
            return Err(Failure::malformed(format!("{} is not a subscription", operation.name())));
        }
        self.check(thing, operation, affordance).await?;
        let decryptor = Decryptor::for_affordance(&self.config.keys, thing, operation, affordance, &Input::default())?;
        let context = Arc::new(self.context(thing.origin, operation));
        let decompresses = compression::is_enabled(thing, operation, affordance);
        let (thing, affordance) = (thing.clone(), affordance.to_owned());
        let session = session_name(gateway, &thing, operation, &affordance);
        Ok(Subscription::start(position, move |mut sink| {
            let (context, thing, affordance, session) =
                (context.clone(), thing.clone(), affordance.clone(), session.clone());
            async move {
                let failure = context.run_subscription(&thing, operation, &affordance, &session, &mut sink).await;
                (sink, failure)
            }
        })
        .with_decompression(decompresses)
        .with_decryptor(decryptor))
    }
}

impl BindingContext {
    /// Runs one connection of a subscription and returns the failure that ended it.
    async fn run_subscription(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        session: &str,
        sink: &mut SubscriptionSink,
    ) -> Failure {
        let input = Input::default();
        let chosen = self.choose(thing, operation, affordance, &input, [0; 32]);
        let chosen = tokio::time::timeout(self.policy.config().attempt_timeout, chosen).await;
        let (admitted, exchange) = match chosen.unwrap_or_else(|_| Err(Failure::timeout())) {
            Ok(chosen) => chosen,
            Err(failure) => return failure,
        };
        let context = &self.for_form(admitted.target(), &exchange.form);
        let will_topic = exchange.form.term(mqtt::WILL_TOPIC_TERM).unwrap_or_default();
        let url = admitted.target().to_string();
        sink.connection.endpoint = fingerprint([url.as_str(), will_topic, session].map(str::as_bytes));
        sink.connection.is_resumed = false;
        let ended = match admitted.target().scheme {
            Scheme::Mqtt | Scheme::Mqtts => {
                Box::pin(mqtt::run_subscription(context, &admitted, &exchange, session, sink)).await
            }
            Scheme::Amqp | Scheme::Amqps => {
                Box::pin(amqp::run_subscription(context, &admitted, &exchange, session, sink)).await
            }
            Scheme::Coap => Box::pin(coap::run_subscription(&admitted, &exchange, sink)).await,
            Scheme::Http | Scheme::Https => Box::pin(http::run_subscription(context, &admitted, &exchange, sink)).await,
        };
        match ended {
            // An oversized message must not end the subscription.
            Err(failure) if failure.code == FailureCode::TooLarge => Failure { transient: true, ..failure },
            Err(failure) => failure,
            Ok(never) => match never {},
        }
    }

    /// Selects the first usable form. If there is none, returns the most informative failure, preferring a policy
    /// rejection.
    async fn choose(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
        key: [u8; 32],
    ) -> Result<(Admitted, Exchange), Failure> {
        let admit = |policy: Policy, target| async move { policy.admit(target).await };
        self.choose_by(thing, operation, affordance, input, key, admit).await
    }

    /// Selects a form like [`Self::choose`], but checks each target with `admit`.
    async fn choose_by<T, F>(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
        key: [u8; 32],
        admit: impl Fn(Policy, Target) -> F,
    ) -> Result<(T, Exchange), Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let mut best_failure: Option<Failure> = None;
        for mut form in thing.forms(operation, affordance)? {
            let chosen = async {
                let target = Target::from_form(
                    thing,
                    operation,
                    &mut form,
                    &thing.variables(operation, affordance, &input.variables),
                )?;
                let body = if operation.is_command() { input.body(&form.content_type)? } else { None };
                let exchange = Exchange { operation, form, body, key };
                if matches!(target.scheme, Scheme::Http | Scheme::Https) {
                    http::method(&exchange)?;
                }
                let policy = self.policy.for_form(&target, &exchange.form);
                let admitted = admit(policy.clone(), target.clone()).await?;
                policy.check_credentials(&target, &exchange.form.security)?;
                Ok::<_, Failure>((admitted, exchange))
            };
            match chosen.await {
                Ok(chosen) => return Ok(chosen),
                Err(failure) => {
                    let is_more_informative = |best_failure: &Failure| {
                        best_failure.code == FailureCode::UnsupportedForm || failure.code == FailureCode::NotAllowed
                    };
                    if best_failure.as_ref().is_none_or(is_more_informative) {
                        best_failure = Some(failure);
                    }
                }
            }
        }
        Err(best_failure.unwrap_or_else(|| Failure::unsupported("no usable form")))
    }
}

/// Derives a broker session name. It has 22 alphanumeric characters, which every broker must accept (MQTT 3.1.1,
/// section 3.1.3.1).
fn session_name(gateway: &str, thing: &Thing, operation: Operation, affordance: &str) -> String {
    let parts = [gateway, thing.id(), operation.name(), affordance];
    let digest = keccak256(serde_json::json!(parts).to_string());
    format!("pv{}", hex::encode(digest.get(..10).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_name_is_stable_and_unique() {
        let thing = Thing::parse(br#"{"id": "urn:door"}"#).unwrap();
        let name = session_name("0x01", &thing, Operation::SubscribeEvent, "opened");
        assert_eq!(name, session_name("0x01", &thing, Operation::SubscribeEvent, "opened"));
        assert_eq!(name.len(), 22);
        assert_ne!(name, session_name("0x02", &thing, Operation::SubscribeEvent, "opened"));
        assert_ne!(name, session_name("0x01", &thing, Operation::ObserveProperty, "opened"));
    }
}

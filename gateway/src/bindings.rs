//! From a thing's description and a request's input to an answer, or to a stream of the thing's own messages.
use crate::{
    Input, Operation, Thing, amqp, coap,
    config::GatewayConfig,
    error::{Failure, FailureCode, GatewayError},
    exchange::{Exchange, Reach, Response},
    http,
    ipfs::{self, Content},
    mqtt,
    policy::{Admitted, Policy, Resolve},
    subscription::{Line, Subscription},
    target::{Scheme, Target},
    telegram::Opener,
    tls::Tls,
};
use alloy_primitives::{hex, keccak256};
use std::{net::SocketAddr, sync::Arc};

/// The protocols that a gateway speaks, under its operator's policy.
#[derive(Clone)]
pub struct Bindings {
    reach: Arc<Reach>,
}

impl Bindings {
    /// Bindings for a configuration; names are found by `resolver`.
    ///
    /// # Errors
    /// [`GatewayError::Field`] if a certificate cannot be used.
    pub fn new(config: GatewayConfig, resolver: impl Resolve + 'static) -> Result<Self, GatewayError> {
        let policy = Policy::new(config, Box::new(resolver));
        let tls = Tls::new(policy.config())?;
        Ok(Self { reach: Arc::new(Reach { policy, tls }) })
    }

    /// Which form an operation would use: its address, as the operator's rules judge it, and where a socket would be opened.
    ///
    /// # Errors
    /// [`Failure`] if none can be used; that which says most.
    pub async fn locate(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
    ) -> Result<(String, SocketAddr), Failure> {
        let (admitted, _) = self.reach.choose(thing, operation, affordance, input, [0; 32]).await?;
        Ok((admitted.target().to_string(), admitted.address()))
    }

    /// Performs an operation once, over the first form that this gateway speaks and its operator allows, within
    /// [`crate::limits::ATTEMPT_TIMEOUT`] or what the operator set. `key` names the request: a thing that was commanded twice with
    /// one key has been commanded once.
    ///
    /// # Errors
    /// [`Failure`] with the code that the chain is told.
    pub async fn perform(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
        key: [u8; 32],
    ) -> Result<Response, Failure> {
        let reach = &*self.reach;
        let opener = Opener::of(&reach.policy.config().keys, thing, operation, affordance, input)?;
        let attempt = async {
            let (admitted, exchange) = reach.choose(thing, operation, affordance, input, key).await?;
            match admitted.target().scheme {
                Scheme::Http | Scheme::Https => http::perform(reach, &admitted, &exchange).await,
                Scheme::Coap => coap::perform(&admitted, &exchange).await,
                Scheme::Mqtt | Scheme::Mqtts => mqtt::perform(reach, &admitted, &exchange).await,
                Scheme::Amqp | Scheme::Amqps => amqp::perform(reach, &admitted, &exchange).await,
            }
        };
        // A binding's future holds its buffers: on the heap, not in every caller's.
        let attempt = Box::pin(tokio::time::timeout(reach.policy.config().attempt_timeout, attempt));
        let answer = attempt.await.unwrap_or_else(|_| Err(Failure::timeout()))?;
        let Some(opener) = opener else { return Ok(answer) };
        Ok(Response { body: opener.open(&answer.body)?, content_type: None, ..answer })
    }

    /// Fetches bytes of a file by its content identifier (binary or text; length 0: to its end) from the operator's gateways of
    /// IPFS, with the blocks that prove them. Every block was hashed; whoever reports them need not be trusted either.
    ///
    /// # Errors
    /// [`Failure`] with the code that the chain is told: malformed if what comes is not what was asked for, too large if the
    /// proof has more than [`crate::limits::CONTENT_BYTES_MAX`].
    pub async fn content(&self, id: &[u8], offset: u64, length: u64) -> Result<Content, Failure> {
        let wanted = ipfs::Wanted::parse(id, offset, length)?;
        let limit = self.reach.policy.config().attempt_timeout;
        let attempt = Box::pin(tokio::time::timeout(limit, ipfs::fetch(&self.reach, &wanted)));
        attempt.await.unwrap_or_else(|_| Err(Failure::timeout()))
    }

    /// Follows a property ([`Operation::ObserveProperty`]) or an event ([`Operation::SubscribeEvent`]), over the first form that
    /// this gateway speaks and its operator allows: MQTT with a persistent session, AMQP with a durable queue, CoAP by
    /// observation, HTTP by long polling. [`Thing::followed`] lists what a description offers.
    ///
    /// `gateway` names this gateway, the same after every restart (its account's address): the broker keeps messages under that
    /// name while the gateway is away. Two gateways with one name steal each other's messages.
    ///
    /// Nothing is acknowledged to the broker or the thing before [`crate::Receipt::accept`]; a dropped receipt gives its message
    /// back. Every message that a broker keeps comes at least once, also across restarts. A connection that is lost, or
    /// not to be had, is a failure in the stream, and is built anew (by policy anew: names are resolved again).
    ///
    /// ```ignore
    /// let mut messages = bindings.subscribe(&thing, Operation::SubscribeEvent, "delivered", "0x51…e2").await?;
    /// while let Some(message) = messages.next().await {
    ///     match message {
    ///         Ok(message) => {
    ///             publish(&message.body).await?;      // the chain has it, or has refused it for ever
    ///             message.receipt.accept();
    ///         }
    ///         Err(failure) => warn!(%failure),        // the stream goes on, or says None next
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// [`Failure`] if no form can be followed. That a broker is away is none: the stream tells.
    pub async fn subscribe(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        gateway: &str,
    ) -> Result<Subscription, Failure> {
        if !operation.is_subscription() {
            return Err(Failure::malformed(format!("{} is not a subscription", operation.name())));
        }
        // Where a name leads changes, so that is looked at with every connection.
        let list = async |target| self.reach.policy.list(&target);
        self.reach.choose_by(thing, operation, affordance, (&Input::default(), [0; 32]), list).await?;
        let opener = Opener::of(&self.reach.policy.config().keys, thing, operation, affordance, &Input::default())?;
        let (reach, thing, affordance) = (self.reach.clone(), thing.clone(), affordance.to_owned());
        let session = session_name(gateway, &thing, operation, &affordance);
        Ok(Subscription::start(move |mut line| {
            let (reach, thing, affordance, session) =
                (reach.clone(), thing.clone(), affordance.clone(), session.clone());
            async move {
                let failure = reach.follow(&thing, operation, &affordance, &session, &mut line).await;
                (line, failure)
            }
        })
        .opened_by(opener))
    }
}

impl Reach {
    /// Runs one connection of a subscription until it fails.
    async fn follow(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        session: &str,
        line: &mut Line,
    ) -> Failure {
        let input = Input::default();
        let chosen = self.choose(thing, operation, affordance, &input, [0; 32]);
        let chosen = tokio::time::timeout(self.policy.config().attempt_timeout, chosen).await;
        let (admitted, exchange) = match chosen.unwrap_or_else(|_| Err(Failure::timeout())) {
            Ok(chosen) => chosen,
            Err(failure) => return failure,
        };
        let ended = match admitted.target().scheme {
            Scheme::Mqtt | Scheme::Mqtts => Box::pin(mqtt::follow(self, &admitted, &exchange, session, line)).await,
            Scheme::Amqp | Scheme::Amqps => Box::pin(amqp::follow(self, &admitted, &exchange, session, line)).await,
            Scheme::Coap => Box::pin(coap::follow(&admitted, &exchange, line)).await,
            Scheme::Http | Scheme::Https => Box::pin(http::follow(self, &admitted, &exchange, line)).await,
        };
        match ended {
            // One message that is too large does not end what follows it.
            Err(failure) if failure.code == FailureCode::TooLarge => Failure { transient: true, ..failure },
            Err(failure) => failure,
            Ok(never) => match never {},
        }
    }

    /// The first form that can be used; else the failure that says most: a refusal by the operator before the rest.
    async fn choose(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
        key: [u8; 32],
    ) -> Result<(Admitted, Exchange), Failure> {
        self.choose_by(thing, operation, affordance, (input, key), |target| self.policy.admit(target)).await
    }

    /// The same for any word on a target.
    async fn choose_by<T, F>(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        (input, key): (&Input, [u8; 32]),
        admit: impl Fn(Target) -> F,
    ) -> Result<(T, Exchange), Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let mut worst: Option<Failure> = None;
        for mut form in thing.forms(operation, affordance)? {
            let chosen = async {
                let target =
                    Target::of(thing, operation, &mut form, &thing.variables(operation, affordance, &input.variables))?;
                let body = if operation.is_command() { input.body(&form.content_type)? } else { None };
                let exchange = Exchange { operation, form, body, key };
                if matches!(target.scheme, Scheme::Http | Scheme::Https) {
                    http::method(&exchange)?;
                }
                let admitted = admit(target.clone()).await?;
                self.policy.can_show(&target, &exchange.form.security)?;
                Ok::<_, Failure>((admitted, exchange))
            };
            match chosen.await {
                Ok(chosen) => return Ok(chosen),
                Err(failure) => {
                    let clearer = |worst: &Failure| {
                        worst.code == FailureCode::UnsupportedForm || failure.code == FailureCode::NotAllowed
                    };
                    if worst.as_ref().is_none_or(clearer) {
                        worst = Some(failure);
                    }
                }
            }
        }
        Err(worst.unwrap_or_else(|| Failure::unsupported("no form")))
    }
}

/// A session's name at a broker: 22 letters and digits, which every broker takes (MQTT 3.1.1, 3.1.3.1).
fn session_name(gateway: &str, thing: &Thing, operation: Operation, affordance: &str) -> String {
    let parts = [gateway, thing.id(), operation.name(), affordance];
    let of = keccak256(serde_json::json!(parts).to_string());
    format!("pv{}", hex::encode(of.get(..10).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_has_one_name_for_ever() {
        let thing = Thing::parse(br#"{"id": "urn:door"}"#).unwrap();
        let name = session_name("0x01", &thing, Operation::SubscribeEvent, "opened");
        assert_eq!(name, session_name("0x01", &thing, Operation::SubscribeEvent, "opened"));
        assert_eq!(name.len(), 22);
        assert_ne!(name, session_name("0x02", &thing, Operation::SubscribeEvent, "opened"));
        assert_ne!(name, session_name("0x01", &thing, Operation::ObserveProperty, "opened"));
    }
}

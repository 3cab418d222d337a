//! The entry point to the protocol bindings. Selects a form, then executes a request or starts a subscription.
use crate::{
    DescriptionOrigin, Input, Operation, Thing,
    binding::{Call, locate},
    call,
    command::{Convention, Handover, Stage},
    compression,
    config::BindingsConfig,
    context::{BindingContext, EmptySession, SharedStates},
    device_field::DeviceField,
    error::{ConfigError, Failure, FailureCode},
    exchange::BindingResponse,
    ipfs,
    policy::{Policy, Resolve, SystemResolver},
    profile::{MessageDelivery, Profile},
    session::BrokerSession,
    subscription::{Resumption, Subscription},
    telegram::Decryptor,
    tenant::{Principal, Scope, Tenants},
    tls::load_trust,
};
use alloy_primitives::{hex, keccak256};
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use pervade_host::tls::Trust;
use std::{collections::BTreeSet, net::SocketAddr, sync::Arc};
use tokio::time::{Instant, timeout_at};

/// The result of a successful connection check.
#[derive(Debug, Clone)]
pub struct ProbeReport {
    /// The URL of the selected form.
    pub url: String,
    /// The properties of the form's binding.
    pub profile: &'static Profile,
    /// The things that work, but may surprise.
    pub warnings: Vec<String>,
}

/// The gateway's protocol bindings, restricted by the operator's policy.
#[derive(Clone)]
pub struct Bindings {
    config: Arc<BindingsConfig>,
    resolver: Arc<dyn Resolve>,
    trust: Arc<Trust>,
    tenants: Arc<Tenants>,
    states: SharedStates,
}

impl Bindings {
    /// Creates the bindings for `config`, using `resolver` for DNS lookups.
    ///
    /// # Errors
    /// Returns [`ConfigError::Field`] if a configured certificate is invalid.
    pub fn new(config: BindingsConfig, resolver: impl Resolve + 'static) -> Result<Self, ConfigError> {
        let trust = load_trust(&config)?;
        let tenants = Arc::new(Tenants::new(&config));
        Ok(Self {
            config: Arc::new(config),
            resolver: Arc::new(resolver),
            trust,
            tenants,
            states: SharedStates::default(),
        })
    }

    /// Returns the tenants that the configuration names.
    pub fn tenants(&self) -> &Arc<Tenants> {
        &self.tenants
    }

    /// Returns the context for one operation. It exposes only the rules and credentials that serve `origin`.
    fn context(&self, origin: Option<DescriptionOrigin>, operation: Operation) -> BindingContext {
        let policy = Policy::new(self.config.clone(), self.resolver.clone(), Scope::new(origin, operation));
        BindingContext {
            policy,
            trust: self.trust.clone(),
            states: self.states.clone(),
            assignment: None,
            client_id_prefix: None,
        }
    }

    fn context_of(&self, thing: &Thing, operation: Operation) -> BindingContext {
        let client_id_prefix = thing.client_id_prefix.clone();
        BindingContext { assignment: thing.assignment, client_id_prefix, ..self.context(thing.origin, operation) }
    }

    /// Runs the servers of the bindings that accept connections, and calls `announce` with the URL of each. Returns at
    /// once if none is configured.
    pub async fn serve(&self, announce: impl Fn(String) + Sync) {
        let context = self.context(None, Operation::SubscribeEvent);
        join_all(Profile::all().map(|profile| profile.binding.serve(&context, &announce))).await;
    }

    /// Checks that some binding understands a form of an affordance, whatever the policy. This performs no I/O.
    ///
    /// # Errors
    /// Returns the [`Failure`] of the first form that has a supported scheme, if no form is valid.
    pub fn validate(thing: &Thing, operation: Operation, affordance: &str) -> Result<(), Failure> {
        DeviceField::of(thing, operation, affordance)?;
        let variables = thing.variables(operation, affordance, &Default::default());
        let mut failures = Vec::new();
        for mut form in thing.forms(operation, affordance)? {
            Convention::of(&form.schema)?;
            match locate(thing, operation, &mut form, &variables) {
                Ok(_) => return Ok(()),
                Err(failure) => failures.push(failure),
            }
        }
        let best = failures.into_iter().min_by_key(|failure| failure.code == FailureCode::UnsupportedForm);
        Err(best.unwrap_or_else(|| Failure::unsupported("no usable form")))
    }

    /// Returns the URLs of the valid forms of an affordance, whatever the policy. Variables have their defaults.
    pub fn urls(thing: &Thing, operation: Operation, affordance: &str) -> Vec<String> {
        let variables = thing.variables(operation, affordance, &Default::default());
        let forms = thing.forms(operation, affordance).unwrap_or_default();
        let targets = forms.into_iter().filter_map(|mut form| locate(thing, operation, &mut form, &variables).ok());
        targets.map(|target| target.to_string()).collect()
    }

    /// Returns the session that a subscription has at its broker, if it has one. That of the first allowed form counts,
    /// or else that of the first valid one, which the operator may yet allow.
    pub fn session(&self, thing: &Thing, operation: Operation, affordance: &str) -> Option<BrokerSession> {
        let policy = self.context(thing.origin, operation).policy;
        let variables = thing.variables(operation, affordance, &Default::default());
        let mut first_valid = None;
        for mut form in thing.forms(operation, affordance).ok()? {
            let Ok(target) = locate(thing, operation, &mut form, &variables) else { continue };
            if policy.for_form(&target, &form).check_allow_list(&target).is_ok() {
                return BrokerSession::at(target);
            }
            first_valid = first_valid.or(Some(target));
        }
        BrokerSession::at(first_valid?)
    }

    /// Returns the configured prefix of a session's client ID, if its protocol has client IDs.
    pub fn client_id_prefix(&self, session: &BrokerSession) -> Option<String> {
        let target = session.target();
        target.scheme.profile().binding.client_id_prefix(&self.config, target)
    }

    /// Returns whether an affordance reaches the same sessions in `thing` and in its `earlier` description, as it does
    /// through two names of one broker. Returns `None` if the earlier broker cannot be asked.
    ///
    /// This creates an empty session with a random name at one address, and looks for it at the other. It touches no
    /// session of a subscription, so it gives the same answer after an interruption.
    ///
    /// # Errors
    /// Returns the [`Failure`] of the connection for `thing`.
    pub fn has_same_broker<'a>(
        &'a self,
        thing: &'a Thing,
        earlier: &'a Thing,
        operation: Operation,
        affordance: &'a str,
    ) -> BoxFuture<'a, Result<Option<bool>, Failure>> {
        Box::pin(async move {
            let name = &format!("pv{}", hex::encode(rand::random::<[u8; 10]>()));
            let new = self.context_of(thing, operation);
            let old = self.context_of(earlier, operation);
            new.with_empty_session(thing, operation, affordance, name, EmptySession::Open).await?;
            let is_same = old.with_empty_session(earlier, operation, affordance, name, EmptySession::Open).await.ok();

            // An empty session that stays behind does no harm.
            let _ = new.with_empty_session(thing, operation, affordance, name, EmptySession::Delete).await;
            if is_same == Some(false) {
                let _ = old.with_empty_session(earlier, operation, affordance, name, EmptySession::Delete).await;
            }
            Ok(is_same)
        })
    }

    /// Returns whether the description has patterns by which the messages of the device decide a command.
    ///
    /// # Errors
    /// Returns a [`Failure`] if no form supports the operation, or if its [`crate::COMMAND_TERM`] is invalid.
    pub fn has_command_patterns(thing: &Thing, operation: Operation, affordance: &str) -> Result<bool, Failure> {
        let forms = thing.forms(operation, affordance)?;
        let Some(form) = forms.first() else { return Ok(false) };
        Ok(Convention::of(&form.schema)?.has_patterns())
    }

    /// Returns the limits of the guarantees for commands that follow from the description alone.
    pub fn command_warnings(thing: &Thing) -> Vec<String> {
        let mut warnings = BTreeSet::new();
        let mut routes = BTreeSet::new();
        let mut has_broker = false;
        for (operation, name) in thing.commandable() {
            let Some(mut form) = thing.forms(operation, &name).into_iter().flatten().next() else { continue };
            warnings.extend(Convention::of(&form.schema).ok().and_then(|convention| convention.warning));
            let Ok(target) = locate(thing, operation, &mut form, &Default::default()) else { continue };
            has_broker |= target.scheme.profile().messages == MessageDelivery::Queued;
            routes.insert(if target.scheme.name().starts_with("amqp") {
                target.to_string()
            } else {
                target.authority()
            });
        }
        if has_broker && routes.len() > 1 {
            warnings
                .insert("commands use several servers or queues, so an unconfirmed one can be overtaken".to_owned());
        }
        warnings.into_iter().collect()
    }

    /// Checks that the thing has a form for an operation that the allow list and the credentials cover. DNS records
    /// can change, so the resolved address is only checked when a connection is made.
    ///
    /// # Errors
    /// Returns the most informative [`Failure`] if no form is usable.
    pub fn check<'a>(
        &'a self,
        thing: &'a Thing,
        operation: Operation,
        affordance: &'a str,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let context = self.context(thing.origin, operation);
            let input = Input::default();
            let check = |policy: Policy, target| std::future::ready(policy.check_allow_list(&target));
            context.choose_by(thing, operation, affordance, &input, [0; 32], check).await.map(drop)
        })
    }

    /// Makes one attempt at an operation, using the first form that the gateway supports and the operator allows.
    ///
    /// The attempt times out after [`crate::limits::ATTEMPT_TIMEOUT`] or the configured shorter limit. `key` is the
    /// request's idempotency key, which lets the device ignore a repeated command.
    ///
    /// # Errors
    /// Returns a [`Failure`] with the code to report on chain.
    pub fn perform<'a>(
        &'a self,
        thing: &'a Thing,
        operation: Operation,
        affordance: &'a str,
        input: &'a Input,
        key: [u8; 32],
    ) -> BoxFuture<'a, Result<BindingResponse, Failure>> {
        self.perform_with(thing, operation, affordance, input, key, Handover::default())
    }

    /// Works like [`Self::perform`]. A command passes the gate of `handover`, and records its progress there.
    ///
    /// # Errors
    /// Returns a [`Failure`] with the code to report on chain.
    pub fn perform_with<'a>(
        &'a self,
        thing: &'a Thing,
        operation: Operation,
        affordance: &'a str,
        input: &'a Input,
        key: [u8; 32],
        handover: Handover,
    ) -> BoxFuture<'a, Result<BindingResponse, Failure>> {
        Box::pin(self.attempt(thing, operation, affordance, input, key, handover))
    }

    async fn attempt(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        input: &Input,
        key: [u8; 32],
        handover: Handover,
    ) -> Result<BindingResponse, Failure> {
        let context = &self.context_of(thing, operation);
        let decryptor =
            Decryptor::for_affordance(&context.policy.config().keys, thing, operation, affordance, input, locate)?;
        let deadline = Instant::now() + self.config.attempt_timeout;
        // The future contains the resolver's state. Box it to keep the callers' futures small.
        let chosen = Box::pin(timeout_at(deadline, context.choose(thing, operation, affordance, input, key))).await;
        let (admitted, mut exchange) = chosen.unwrap_or_else(|_| Err(Failure::timeout()))?;

        if operation.is_command() {
            exchange.prepare_command(handover)?;
        }
        let scheme = admitted.target().scheme;
        let context = &context.for_form(admitted.target(), &exchange.form);
        let is_shared = scheme.profile().messages == MessageDelivery::Queued && DeviceField::is_named(&exchange.form);
        if is_shared && operation == Operation::ReadProperty {
            return Err(Failure::unsupported("a topic or queue that several devices share cannot be read"));
        }
        let mut response = call::run(Call { context, admitted: &admitted, exchange: &exchange }, deadline).await?;

        if compression::is_enabled(thing, operation, affordance)
            && let Some(plain) = compression::decompress(&response.body, crate::limits::RESPONSE_BYTES_MAX)?
        {
            response.body = plain.into();
        }
        if let Some(decryptor) = decryptor {
            response = BindingResponse { body: decryptor.decrypt(&response.body)?.0, content_type: None, ..response };
        }
        if exchange.handover.stage() == Stage::Sent { exchange.conclude_with_reply(response) } else { Ok(response) }
    }

    /// Returns whether the configuration allows any HTTP server, such as a REST API or an IPFS gateway.
    pub fn allows_http(&self) -> bool {
        self.config.allow.iter().any(|rule| rule.scheme.profile().is_http())
    }

    /// Fetches the blocks that prove a byte range of a file from the configured IPFS gateways. They are in the
    /// depth-first order that the Contract Database's `verifyContent` expects.
    ///
    /// `id` is a content identifier (CID) in binary or text form. A `length` of 0 reads to the end of the file. Every
    /// block is verified against its hash, so the result does not depend on trust in any gateway.
    ///
    /// # Errors
    /// Returns [`FailureCode::Malformed`] if the data does not match the CID, and [`FailureCode::TooLarge`] if the
    /// proof exceeds [`crate::limits::CONTENT_BYTES_MAX`].
    pub fn content<'a>(
        &'a self,
        principal: Principal,
        id: &'a [u8],
        offset: u64,
        length: u64,
    ) -> BoxFuture<'a, Result<Vec<Bytes>, Failure>> {
        Box::pin(async move {
            let range = ipfs::ContentRequest::parse(id, offset, length)?;
            let context = self.context(Some(DescriptionOrigin::Owner(principal)), Operation::ReadProperty);
            let attempt = Box::pin(tokio::time::timeout(self.config.attempt_timeout, ipfs::fetch(&context, &range)));
            attempt.await.unwrap_or_else(|_| Err(Failure::timeout()))
        })
    }

    /// Subscribes to a property ([`Operation::ObserveProperty`]) or an event ([`Operation::SubscribeEvent`]).
    ///
    /// The first supported and allowed form is used. [`Thing::subscribable`] lists the affordances that can be subscribed to.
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
        self.resume(thing, operation, affordance, gateway, Resumption::default()).await
    }

    /// Subscribes like [`Self::subscribe`], and continues where an earlier subscription has ended.
    ///
    /// # Errors
    /// Returns a [`Failure`] if no form is usable.
    pub fn resume<'a>(
        &'a self,
        thing: &'a Thing,
        operation: Operation,
        affordance: &'a str,
        gateway: &'a str,
        resumption: Resumption,
    ) -> BoxFuture<'a, Result<Subscription, Failure>> {
        Box::pin(async move {
            if !operation.is_subscription() {
                return Err(Failure::malformed(format!("{} is not a subscription", operation.name())));
            }
            self.check(thing, operation, affordance).await?;
            let decryptor =
                Decryptor::for_affordance(&self.config.keys, thing, operation, affordance, &Input::default(), locate)?;
            let context = Arc::new(self.context_of(thing, operation));
            let device_field = DeviceField::of(thing, operation, affordance)?;
            let decompresses = compression::is_enabled(thing, operation, affordance);
            let thing = thing.clone();
            let affordance = affordance.to_owned();
            let session = session_name(gateway, &thing, operation, &affordance);
            Ok(Subscription::start(resumption, move |mut sink| {
                let context = context.clone();
                let thing = thing.clone();
                let affordance = affordance.clone();
                let session = session.clone();
                async move {
                    let result = context.run_subscription(&thing, operation, &affordance, &session, &mut sink).await;
                    (sink, result)
                }
            })
            .with_decompression(decompresses)
            .with_decryptor(decryptor)
            .with_device_field(device_field))
        })
    }

    // The operations with which a user examines a device or a description.

    /// Checks that an operation would work, without commanding the device or consuming a message.
    ///
    /// # Errors
    /// Returns a [`Failure`] that says what is wrong.
    pub fn probe<'a>(
        &'a self,
        thing: &'a Thing,
        operation: Operation,
        affordance: &'a str,
    ) -> BoxFuture<'a, Result<ProbeReport, Failure>> {
        Box::pin(async move {
            DeviceField::of(thing, operation, affordance)?;
            let probe = async {
                let context = self.context_of(thing, operation);
                let (admitted, exchange) =
                    context.choose(thing, operation, affordance, &Input::default(), [0; 32]).await?;
                let target = admitted.target();
                let context = &context.for_form(admitted.target(), &exchange.form);
                let warnings =
                    target.scheme.profile().binding.probe(Call { context, admitted: &admitted, exchange: &exchange });
                Ok(ProbeReport { url: target.to_string(), profile: target.scheme.profile(), warnings: warnings.await? })
            };
            let probe = Box::pin(tokio::time::timeout(self.config.attempt_timeout, probe));
            probe.await.unwrap_or_else(|_| Err(Failure::timeout()))
        })
    }

    /// Works like [`Self::probe`] without an operator's policy or credentials. It is meant for a user who checks their
    /// own description from their own machine.
    ///
    /// # Errors
    /// Returns a [`Failure`] that says what is wrong. Its code is `NotAllowed` if the form needs credentials.
    pub async fn probe_directly(thing: &Thing, operation: Operation, affordance: &str) -> Result<ProbeReport, Failure> {
        Self::unrestricted()?.probe(thing, operation, affordance).await
    }

    /// Returns bindings that connect to any address and have no credentials, for a user's own machine. A gateway must
    /// never use them.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure if the bindings cannot be created.
    pub fn unrestricted() -> Result<Self, Failure> {
        let attempt_timeout = crate::limits::DIRECT_PROBE_TIMEOUT;
        let config = BindingsConfig { is_unrestricted: true, attempt_timeout, ..BindingsConfig::default() };
        Self::new(config, SystemResolver).map_err(|error| Failure::not_allowed(error.to_string()))
    }

    /// Browses a server, starting at the resource of a readable property. Returns the `properties` and `actions` of a
    /// description. The allow list is matched only against the start, so this is not offered to tenants.
    ///
    /// # Errors
    /// Returns a [`Failure`] if the protocol cannot be browsed, or after [`crate::limits::DISCOVERY_TIMEOUT`].
    pub fn discover<'a>(
        &'a self,
        thing: &'a Thing,
        property: &'a str,
    ) -> BoxFuture<'a, Result<serde_json::Value, Failure>> {
        Box::pin(async move {
            let discovery = async {
                let operation = Operation::ReadProperty;
                let input = Input::default();
                let context = &self.context_of(thing, operation);
                let (admitted, exchange) = context.choose(thing, operation, property, &input, [0; 32]).await?;
                admitted
                    .target()
                    .scheme
                    .profile()
                    .binding
                    .discover(Call { context, admitted: &admitted, exchange: &exchange })
                    .await
            };
            let discovery = Box::pin(tokio::time::timeout(crate::limits::DISCOVERY_TIMEOUT, discovery));
            discovery.await.unwrap_or_else(|_| Err(Failure::timeout()))
        })
    }

    /// Selects the form for an operation without connecting. Returns the URL that the allow list is matched against and
    /// the socket address that would be used.
    ///
    /// # Errors
    /// Returns the most informative [`Failure`] if no form is usable.
    pub fn locate<'a>(
        &'a self,
        thing: &'a Thing,
        operation: Operation,
        affordance: &'a str,
        input: &'a Input,
    ) -> BoxFuture<'a, Result<(String, SocketAddr), Failure>> {
        Box::pin(async move {
            let context = self.context(thing.origin, operation);
            let (admitted, _) = context.choose(thing, operation, affordance, input, [0; 32]).await?;
            Ok((admitted.target().to_string(), admitted.address()))
        })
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

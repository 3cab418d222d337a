//! The context in which a binding runs. It selects the form of an operation, within the operator's policy.
use crate::{
    Input, Operation, Thing,
    binding::{Call, locate},
    command::{Handover, insert_ids},
    error::{Failure, FailureCode},
    exchange::Exchange,
    identity::fingerprint,
    policy::{Admitted, Policy},
    profile::MessageDelivery,
    protocols::WILL_TOPIC_TERM,
    subscription::SubscriptionSink,
    target::Target,
    thing::{Assignment, Form},
};
use parking_lot::Mutex;
use pervade_host::tls::Trust;
use std::{any::Any, sync::Arc};

/// The policy and TLS settings that every binding needs to connect to a device.
#[derive(Clone)]
pub(crate) struct BindingContext {
    pub(crate) policy: Policy,
    pub(crate) trust: Arc<Trust>,
    pub(crate) states: SharedStates,
    /// The on-chain identities of the thing and of this gateway, if they are known.
    pub(crate) assignment: Option<Assignment>,
    /// See [`Thing::with_client_id_prefix`].
    pub(crate) client_id_prefix: Option<String>,
}

/// The things that can be done with a session that has no subscription.
#[derive(Clone, Copy)]
pub(crate) enum EmptySession {
    Open,
    Delete,
}

/// The state that bindings keep between calls, with at most one value of each type.
pub(crate) type SharedStates = Arc<Mutex<Vec<Arc<dyn Any + Send + Sync>>>>;

impl BindingContext {
    /// Returns the value of type `T` that all calls share, such as a connection pool. It is created on first use, and
    /// lives until the gateway stops or reloads its configuration.
    pub(crate) fn state<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let mut states = self.states.lock();
        if let Some(known) = states.iter().find_map(|state| state.clone().downcast().ok()) {
            return known;
        }
        let state = Arc::new(T::default());
        states.push(state.clone());
        state
    }

    /// Returns the context in which a selected form is used. See [`Policy::for_form`].
    pub(crate) fn for_form(&self, target: &Target, form: &Form) -> Self {
        Self { policy: self.policy.for_form(target, form), ..self.clone() }
    }

    /// Runs one connection of a subscription. It ends with a failure, unless it has drained its session.
    pub(crate) async fn run_subscription(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        session: &str,
        sink: &mut SubscriptionSink,
    ) -> Result<(), Failure> {
        let input = Input::default();
        let chosen = self.choose(thing, operation, affordance, &input, [0; 32]);
        let chosen = tokio::time::timeout(self.policy.config().attempt_timeout, chosen).await;
        let (admitted, exchange) = chosen.unwrap_or_else(|_| Err(Failure::timeout()))?;
        let context = &self.for_form(admitted.target(), &exchange.form);
        let will_topic = exchange.form.term(WILL_TOPIC_TERM).unwrap_or_default();
        let url = admitted.target().to_string();
        sink.connection.endpoint = fingerprint([url.as_str(), will_topic, session].map(str::as_bytes));
        sink.connection.is_resumed = false;
        sink.connection.is_exclusive = admitted.target().scheme.profile().messages == MessageDelivery::Pushed;
        let call = Call { context, admitted: &admitted, exchange: &exchange };
        let binding = admitted.target().scheme.profile().binding;
        if sink.is_final {
            return binding.drain(call, session, sink).await;
        }
        match binding.subscribe(call, session, sink).await {
            // An oversized message must not end the subscription.
            Err(failure) if failure.code == FailureCode::TooLarge => Err(Failure { transient: true, ..failure }),
            Err(failure) => Err(failure),
            Ok(never) => match never {},
        }
    }

    /// Applies `action` to the session `name` at the broker of a subscription. Returns whether [`EmptySession::Open`] has
    /// found that session.
    pub(crate) async fn with_empty_session(
        &self,
        thing: &Thing,
        operation: Operation,
        affordance: &str,
        name: &str,
        action: EmptySession,
    ) -> Result<bool, Failure> {
        let attempt = Box::pin(async {
            let (admitted, exchange) = self.choose(thing, operation, affordance, &Input::default(), [0; 32]).await?;
            let context = &self.for_form(admitted.target(), &exchange.form);
            let call = Call { context, admitted: &admitted, exchange: &exchange };
            let binding = admitted.target().scheme.profile().binding;
            match action {
                EmptySession::Open => binding.open_empty_session(call, name).await,
                EmptySession::Delete => binding.delete_session(call, name).await.map(|()| false),
            }
        });
        let attempt = tokio::time::timeout(self.policy.config().attempt_timeout, attempt).await;
        attempt.unwrap_or_else(|_| Err(Failure::timeout()))
    }

    /// Selects the first usable form. If there is none, returns the most informative failure, preferring a policy
    /// rejection.
    pub(crate) async fn choose(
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
    pub(crate) async fn choose_by<T, F>(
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
            insert_ids(&mut form, key);
            let chosen = async {
                let target =
                    locate(thing, operation, &mut form, &thing.variables(operation, affordance, &input.variables))?;
                let body = if operation.is_command() { input.body(&form.content_type)? } else { None };
                let data = input.data.clone().filter(|_| operation.is_command());
                let exchange = Exchange { operation, form, body, data, key, handover: Handover::default() };
                let policy = self.policy.for_form(&target, &exchange.form);
                let admitted = admit(policy.clone(), target.clone()).await?;
                target.scheme.profile().binding.check_security(&policy, &target, &exchange.form.security)?;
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

//! The interface between the gateway and its protocols. A protocol is a folder that implements [`Binding`] and declares a
//! [`crate::Profile`], which is listed in [`crate::protocols::PROFILES`].
//!
//! ```text
//!  form ──► scheme ──► Binding::locate ──► allow list, DNS ──► Binding::check_security ──► Binding::perform
//!                                                                                      ├─► Binding::subscribe
//!                                                                                      └─► Binding::probe
//! ```
//!
//! [`crate::Bindings`] does everything that the protocols have in common: it selects the form, applies the operator's
//! policy, limits the time of an attempt, reconnects subscriptions, and unpacks and decrypts payloads.
use crate::{
    config::{BindingsConfig, Settings},
    context::BindingContext,
    error::{ConfigError, Failure},
    exchange::{BindingResponse, Exchange},
    idle::{IdleConnections, IdleKey},
    policy::{Admitted, Policy},
    session::SessionKind,
    subscription::SubscriptionSink,
    target::{Target, check_encoding},
    template::expand,
    thing::{Form, Operation, Security, Thing},
    transport,
};
use async_trait::async_trait;
use serde_json::{Map, Value};
use std::{convert::Infallible, fmt::Debug, path::Path, sync::Arc};
use url::Url;

/// An operation whose form has been selected and whose target has passed the operator's policy.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    /// The policy, the TLS settings and the binding's shared state.
    pub(crate) context: &'a BindingContext,
    /// The target and the only socket address that the binding may connect to.
    pub(crate) admitted: &'a Admitted,
    /// The operation, the form and the encoded input.
    pub(crate) exchange: &'a Exchange,
}

impl Call<'_> {
    /// Takes the newest connection that a command of the same owner has left for `resource` on this server.
    pub(crate) fn take_idle<T: Send + 'static>(self, resource: &str) -> Option<T> {
        self.context.state::<IdleConnections<T>>().take(&IdleKey::of(self, resource)?)
    }

    /// Leaves a connection for a later command.
    pub(crate) fn keep_idle<T: Send + 'static>(self, resource: &str, connection: T) {
        let Some(key) = IdleKey::of(self, resource) else { return };
        self.context.state::<IdleConnections<T>>().keep_briefly(key, connection);
    }

    /// Keeps a connection open that all operations share, and that closes with its last handle.
    pub(crate) fn prolong<T: Send + Sync + 'static>(self, connection: &Arc<T>) {
        drop(self.take_idle::<Arc<T>>(""));
        self.keep_idle("", connection.clone());
    }
}

/// A protocol over which the gateway reaches devices.
///
/// An implementation is a unit struct. State that outlives a call, such as a connection pool, belongs in
/// [`BindingContext::state`]. Every future may be dropped at any await point.
#[async_trait]
pub(crate) trait Binding: Debug + Sync {
    /// Parses the configuration section that [`crate::Profile::section`] names. Files are relative to `directory`.
    ///
    /// # Errors
    /// Returns an error that names the invalid field.
    fn configure(&self, _section: toml::Value, _directory: &Path) -> Result<Settings, ConfigError> {
        Ok(Arc::new(()))
    }

    /// Rejects a URL that the gateway and the server could read differently.
    ///
    /// # Errors
    /// By default, returns a `NotAllowed` failure if the path has an encoded slash or dot.
    fn check_url(&self, url: &Url) -> Result<(), Failure> {
        check_encoding(url.path())
    }

    /// Validates a form, and moves every name that selects a resource into the target's path, which the allow list is
    /// matched against. This method performs no I/O.
    ///
    /// # Errors
    /// Returns a `Malformed` or `UnsupportedForm` failure that names the term and the fix.
    fn locate(&self, target: &mut Target, form: &Form, operation: Operation) -> Result<(), Failure>;

    /// Works like [`Self::locate`] for the subscription form of a Thing Model, and sets [`Form::filter`].
    ///
    /// # Errors
    /// By default, returns an `UnsupportedForm` failure.
    fn locate_fleet(&self, target: &mut Target, _form: &mut Form) -> Result<(), Failure> {
        let scheme = target.scheme.name();
        Err(Failure::unsupported(format!("a whole fleet cannot be subscribed to over {scheme}")))
    }

    /// Checks that the binding supports a form's security schemes and that their credentials are configured.
    ///
    /// # Errors
    /// By default, returns an `UnsupportedForm` failure for any scheme but `nosec`.
    fn check_security(&self, _policy: &Policy, target: &Target, security: &[Security]) -> Result<(), Failure> {
        if security.iter().all(|scheme| *scheme == Security::NoSec) {
            return Ok(());
        }
        Err(Failure::unsupported(format!("{} forms support only the nosec security scheme", target.scheme.name())))
    }

    /// Executes one read, write or invocation. The caller limits its duration.
    ///
    /// A binding calls [`Exchange::begin_command`] directly before it sends a command. If that is keyed, it records in
    /// [`Exchange::handover`] what it learns afterward. Otherwise a failure counts as an unknown outcome, and a
    /// response as the device's reply.
    ///
    /// # Errors
    /// Returns a [`Failure`] with the code to report on chain. The request is retried if the failure is transient.
    async fn perform(&self, call: Call<'_>) -> Result<BindingResponse, Failure>;

    /// Runs one connection of a subscription and delivers its messages to `sink`. The caller reconnects after a
    /// transient failure. `session` is a name that is unique to the gateway and the affordance, and stable across
    /// restarts.
    ///
    /// # Errors
    /// Returns the [`Failure`] that ended the connection.
    async fn subscribe(
        &self,
        call: Call<'_>,
        session: &str,
        sink: &mut SubscriptionSink,
    ) -> Result<Infallible, Failure>;

    /// Returns the kind of session in which a broker keeps the messages of a subscription. By default, there is none.
    fn session_kind(&self, _target: &Target) -> Option<SessionKind> {
        None
    }

    /// Returns the text with which the operator has the names of sessions at `target` start, if the protocol has any.
    fn client_id_prefix(&self, _config: &BindingsConfig, _target: &Target) -> Option<String> {
        None
    }

    /// Creates a session that receives nothing and outlasts its connection. Returns whether it has existed already.
    ///
    /// # Errors
    /// Returns the [`Failure`] of the connection.
    async fn open_empty_session(&self, _call: Call<'_>, _session: &str) -> Result<bool, Failure> {
        Ok(false)
    }

    /// Deletes a session of [`Self::open_empty_session`].
    ///
    /// # Errors
    /// Returns the [`Failure`] of the connection.
    async fn delete_session(&self, _call: Call<'_>, _session: &str) -> Result<(), Failure> {
        Ok(())
    }

    /// Ends a subscription for good: delivers what its session has queued, and deletes a session of the gateway's own.
    ///
    /// # Errors
    /// Returns the [`Failure`] that ended the connection early. By default, there is no session to end.
    async fn drain(&self, _call: Call<'_>, _session: &str, _sink: &mut SubscriptionSink) -> Result<(), Failure> {
        Ok(())
    }

    /// Tries as much of an operation as possible without commanding the device, consuming a message or leaving state
    /// behind. Returns warnings about anything that works but may surprise. The caller limits its duration.
    ///
    /// # Errors
    /// Returns a [`Failure`] that says what is wrong and how to fix it. By default, only a connection is opened.
    async fn probe(&self, call: Call<'_>) -> Result<Vec<String>, Failure> {
        transport::connect(call.context, call.admitted).await.map(|_| Vec::new())
    }

    /// Lists what a server offers below the resource of a form, as the `properties` and `actions` of a description.
    ///
    /// # Errors
    /// By default, returns an `UnsupportedForm` failure.
    async fn discover(&self, call: Call<'_>) -> Result<Value, Failure> {
        Err(Failure::unsupported(format!("{} servers cannot be browsed", call.admitted.target().scheme.name())))
    }

    /// Accepts incoming connections for as long as the gateway runs, if the binding has a server. The server calls
    /// `announce` with its URL.
    async fn serve(&self, _context: &BindingContext, _announce: &(dyn Fn(String) + Sync)) {}
}

/// Returns the target of a form after expanding `variables`. For a Thing Model, this also sets the form's topic
/// filter.
///
/// # Errors
/// Returns the errors of [`Target::parse`], and those with which the binding rejects the form.
pub(crate) fn locate(
    thing: &Thing,
    operation: Operation,
    form: &mut Form,
    variables: &Map<String, Value>,
) -> Result<Target, Failure> {
    let mut target = Target::parse(&expand(&form.href, variables)?, thing.base())?;
    let binding = target.scheme.profile().binding;
    match thing.is_model() {
        false => binding.locate(&mut target, form, operation)?,
        true if operation.is_subscription() => binding.locate_fleet(&mut target, form)?,
        true => return Err(Failure::unsupported("a whole fleet supports only subscriptions")),
    }
    Ok(target)
}

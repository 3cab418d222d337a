//! Connects each profile to the code of its binding. The modules that the bindings build on know only the profiles.
use crate::{
    amqp::AmqpBinding,
    binding::Binding,
    coap::CoapBinding,
    config::{GatewayConfig, invalid_field},
    error::{Failure, GatewayError},
    http::HttpBinding,
    modbus::ModbusBinding,
    mqtt::MqttBinding,
    opcua::OpcUaBinding,
    profile::{Profile, Protocol},
    target::Target,
    template::expand,
    tenant::Tenant,
    thing::{Form, Operation, Thing},
    webhook::{WEBHOOK_BASE, WebhookBinding, WebhookSettings},
};
use serde_json::{Map, Value};
use std::{net::SocketAddr, path::Path, sync::Arc};

/// Returns the binding that a profile describes.
pub(crate) fn binding(profile: &Profile) -> &'static dyn Binding {
    match profile.protocol {
        Protocol::Http => &HttpBinding,
        Protocol::Webhook => &WebhookBinding,
        Protocol::Coap => &CoapBinding,
        Protocol::Mqtt => &MqttBinding,
        Protocol::Amqp => &AmqpBinding,
        Protocol::Modbus => &ModbusBinding,
        Protocol::OpcUa => &OpcUaBinding,
    }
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
    let binding = binding(target.scheme.profile());
    match thing.is_model() {
        false => binding.locate(&mut target, form, operation)?,
        true if operation.is_subscription() => binding.locate_fleet(&mut target, form)?,
        true => return Err(Failure::unsupported("a whole fleet supports only subscriptions")),
    }
    Ok(target)
}

impl GatewayConfig {
    /// Reads and validates a configuration file and the files that it refers to.
    ///
    /// # Errors
    /// Returns a [`GatewayError`] that names the invalid field.
    pub fn read(file: &Path) -> Result<Self, GatewayError> {
        Self::read_with(file, |profile, section, directory| binding(profile).configure(section, directory))
    }

    /// Receives the webhooks of `tenants` over plain HTTP on `address`, in place of a `[webhook]` section.
    ///
    /// # Errors
    /// Returns [`GatewayError::Field`] if there are no tenants or the file has such a section.
    pub fn listen_for_webhooks(&mut self, address: SocketAddr, tenants: &[Tenant]) -> Result<(), GatewayError> {
        if self.settings::<WebhookSettings>().is_some() {
            return Err(invalid_field(
                "webhooks".to_owned(),
                address,
                "the file has a [webhook] section; use only one",
            ));
        }
        self.sections.push(Arc::new(WebhookSettings::plain(address)));
        self.allow_url(WEBHOOK_BASE, tenants)
    }
}

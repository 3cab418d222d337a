//! The OPC UA binding, which follows OPC 10101. A property is a variable, and an action is a method.
//!
//! All operations on one server with the same identity share a session, because controllers accept only a few.
mod browse;
mod connection;
mod group;
mod method;
mod monitor;
mod node;
mod security;
mod structure;
mod value;

use crate::{
    binding::{Binding, Call},
    config::Settings,
    error::{ConfigError, Failure},
    exchange::BindingResponse,
    policy::Policy,
    profile::{CommandDelivery, MessageDelivery, Profile, SchemeSpec},
    sampling::{
        INTERVAL_TERM, Poller, ReadBack, Reporter, Sample, Schedule, after_command, combined, empty_response, members,
        read_response, until_next,
    },
    subscription::SubscriptionSink,
    target::Target,
    thing::{Form, Operation, Security},
};
use async_trait::async_trait;
use connection::{Connection, command_failure, failure};
use group::Group;
use node::Place;
use opcua::types::{AttributeId, DataValue, DateTime, NodeId, Variant, VariantScalarTypeId, WriteValue};
use pervade_semantics::json::DocumentValue;
use security::{Access, OpcUaSettings};
use serde_json::Value;
use std::{convert::Infallible, path::Path, sync::Arc};
use structure::Layout;
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep, sleep_until, timeout},
};
use value::ValueType;

pub(super) static PROFILE: Profile = Profile {
    binding: &OpcUaBinding,
    name: "OPC UA",
    messages: MessageDelivery::Latest,
    commands: CommandDelivery::Unkeyed,
    schemes: &[SchemeSpec { name: "opc.tcp", default_port: 4840, has_tls: false }],
    prefix: "uav",
    vocabularies: &["http://opcfoundation.org/UA/WoT-Binding/"],
    method_terms: &[],
    section: Some("opcua"),
};

/// The OPC UA binding.
#[derive(Debug)]
struct OpcUaBinding;

#[async_trait]
impl Binding for OpcUaBinding {
    fn configure(&self, section: toml::Value, directory: &Path) -> Result<Settings, ConfigError> {
        Ok(Arc::new(OpcUaSettings::parse(section, directory)?))
    }

    fn locate(&self, target: &mut Target, form: &Form, operation: Operation) -> Result<(), Failure> {
        if operation == Operation::SubscribeEvent {
            return Err(Failure::unsupported("OPC UA events are not supported; observe a variable instead"));
        }
        node::locate(target, form)?;
        for member in members(form, node::NODE_TERM)?.iter().filter(|member| member.name.is_some()) {
            node::of_member(&member.form)?;
            if operation.is_command() {
                member.check_writable()?;
            }
        }
        ReadBack::start(form)?;
        Schedule::of(form, INTERVAL_TERM).map(drop)
    }

    fn check_security(&self, policy: &Policy, target: &Target, security: &[Security]) -> Result<(), Failure> {
        Access::of(policy, target, security).map(drop)
    }

    async fn perform(&self, call: Call<'_>) -> Result<BindingResponse, Failure> {
        if let Some(group) = Group::open(call).await? {
            let samples = group.sample().await?;
            return read_response(combined(group.members.iter().zip(samples)));
        }
        let object = node::named_object(call)?;
        let (connection, node) = open(call).await?;
        call.prolong(&connection);
        match call.exchange.operation {
            Operation::InvokeAction => {
                let object = object.map(|object| object.resolve(&connection.namespaces)).transpose()?;
                method::invoke(&connection, node, object, call.exchange).await
            }
            Operation::WriteProperty => write(call, &Variable::open(call, connection, node).await?).await,
            _ => read_response(Variable::open(call, connection, node).await?.current().await?),
        }
    }

    async fn subscribe(&self, call: Call<'_>, _: &str, sink: &mut SubscriptionSink) -> Result<Infallible, Failure> {
        // A server that is starting or being reconfigured may fail in any way.
        observe(call, sink).await.map_err(|failure| Failure { transient: true, ..failure })
    }

    async fn probe(&self, call: Call<'_>) -> Result<Vec<String>, Failure> {
        let (connection, node) = open(call).await?;
        let mut warnings = Vec::new();
        if !connection.is_secure {
            warnings.push("the channel is neither signed nor encrypted; add an [[opcua]] section".to_owned());
        }
        if Place::of(call.admitted.target())?.node.has_namespace_index() {
            warnings.push("namespace indexes can change when the server restarts; use nsu= instead of ns=".to_owned());
        }
        match Group::open(call).await? {
            Some(group) => warnings.extend(group.sample().await?.into_iter().filter_map(Result::err)),
            None if call.exchange.operation == Operation::InvokeAction => {
                drop(method::Signature::read(&connection, &node).await?)
            }
            None => warnings.extend(Variable::open(call, connection, node).await?.current().await?.err()),
        }
        Ok(warnings)
    }

    async fn discover(&self, call: Call<'_>) -> Result<Value, Failure> {
        let (connection, root) = open(call).await?;
        browse::affordances(&connection, root).await
    }
}

/// Returns the session of a call and the node that its form names.
async fn open(call: Call<'_>) -> Result<(Arc<Connection>, NodeId), Failure> {
    let place = Place::of(call.admitted.target())?;
    let access = Access::of(&call.context.policy, call.admitted.target(), &call.exchange.form.security)?;
    let connection = Connection::shared(call, place.endpoint, access).await?;
    let node = place.node.resolve(&connection.namespaces)?;
    Ok((connection, node))
}

/// A variable in a session.
struct Variable {
    connection: Arc<Connection>,
    node: NodeId,
    /// The server's engineering unit, or else the unit in the description.
    unit: Option<String>,
    /// The layout, once the variable has had a structure as its value.
    layout: OnceCell<Arc<Layout>>,
}

impl Variable {
    async fn open(call: Call<'_>, connection: Arc<Connection>, node: NodeId) -> Result<Self, Failure> {
        let described = call.exchange.form.schema.get("unit").and_then(Value::as_str).map(str::to_owned);
        let unit = browse::unit(&connection, &node).await?.or(described);
        Ok(Self { connection, node, unit, layout: OnceCell::new() })
    }

    /// Reads the layout if a value is the variable's first structure.
    async fn prepare_for(&self, value: &DataValue) -> Result<(), Failure> {
        if value.value.as_ref().and_then(Variant::scalar_type_id) == Some(VariantScalarTypeId::ExtensionObject) {
            self.layout.get_or_try_init(|| Box::pin(Layout::of_variable(&self.connection, &self.node))).await?;
        }
        Ok(())
    }

    fn decode(&self, value: &Variant) -> Result<DocumentValue, String> {
        self.layout.get().map_or_else(|| value::to_json(value), |layout| layout.decode(value))
    }

    async fn current(&self) -> Result<Sample, Failure> {
        let [found] = self.connection.read(&self.node, [AttributeId::Value]).await?;
        self.prepare_for(&found).await?;
        Ok(value::current(&found, self.unit.clone(), &|value| self.decode(value)))
    }
}

/// Writes the bare value in exactly the variable's type. Servers reject other types, even wider ones, and some reject
/// timestamps or ignore index ranges.
async fn write(call: Call<'_>, variable: &Variable) -> Result<BindingResponse, Failure> {
    let Variable { connection, node, .. } = variable;
    let data = call.exchange.data.as_ref().ok_or_else(|| Failure::malformed("an OPC UA write needs data"))?;
    let value = ValueType::of_variable(connection, node).await?.encode(data).map_err(Failure::malformed)?;
    let write = WriteValue {
        node_id: node.clone(),
        attribute_id: AttributeId::Value as u32,
        value: DataValue::value_only(value.clone()),
        ..WriteValue::default()
    };
    call.exchange.begin_command().await?;
    let results = connection.session.write(&[write]).await.map_err(|error| after_command(failure(&error)))?;
    let status =
        results.first().ok_or_else(|| after_command(Failure::malformed("the server did not respond to the write")))?;
    if !status.is_good() {
        return Err(command_failure("the write", *status));
    }
    let Some(read_back) = ReadBack::start(&call.exchange.form)? else { return Ok(empty_response()) };
    let written = value::to_json(&value).ok();
    loop {
        match variable.current().await.map_err(after_command)? {
            Ok(reading) if Some(&reading.value) == written.as_ref() => return read_response(Ok(reading)),
            sample => read_back.retry(sample).await?,
        }
    }
}

/// Reports the variable's current value, and then its changes and a heartbeat.
///
/// The deadband and the rate limit are applied here, because servers implement them inconsistently.
async fn observe(call: Call<'_>, sink: &SubscriptionSink) -> Result<Infallible, Failure> {
    let schedule = Schedule::of(&call.exchange.form, INTERVAL_TERM)?;
    let limit = call.context.policy.config().attempt_timeout;
    let place = Place::of(call.admitted.target())?.node.to_string();

    // A group is polled, and a single variable is monitored.
    if let Some(group) = timeout(limit, Group::open(call)).await.map_err(|_| Failure::timeout())?? {
        let mut poller = Poller::new(sink, place, schedule, &group.members)?;
        loop {
            poller.complete(group.sample().await).await?;
        }
    }

    let start = async {
        let (connection, node) = open(call).await?;
        let variable = Variable::open(call, connection, node).await?;
        let item = monitor::watch(&variable.connection, &variable.node, schedule.interval).await?;
        Ok::<_, Failure>((variable, item))
    };
    let started = timeout(limit, start).await;
    let (variable, mut item) = started.unwrap_or_else(|_| Err(Failure::timeout()))?;

    let mut reporter = Reporter::new(sink, place, &schedule);
    loop {
        // A source time is no sign of life, so the heartbeat reads the value. It supersedes pending notifications.
        item.synchronize().await?;
        let mut reported_at = DateTime::now();
        reporter.report(variable.current().await?).await?;
        let heartbeat = Instant::now() + until_next(schedule.heartbeat);
        while Instant::now() < heartbeat {
            let notification = tokio::select! {
                notification = item.changed() => notification,
                () = sleep_until(heartbeat) => None,
            };
            let Some(notification) = notification else { break };
            // The first notification repeats the current value, so it does not pass as a change.
            let time = value::time_of_change(&notification, reported_at, DateTime::now());
            variable.prepare_for(&notification).await?;
            let change = value::change(&notification, variable.unit.clone(), &|value| variable.decode(value), time);
            if reporter.report_change(change).await? {
                reported_at = time.unwrap_or_else(DateTime::now);
                sleep(schedule.interval.min(heartbeat.saturating_duration_since(Instant::now()))).await;
            }
        }
    }
}

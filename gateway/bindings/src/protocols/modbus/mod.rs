//! The Modbus binding, which follows the W3C WoT Modbus binding. A property is one value in a device's coils or
//! registers, or a group of them.
//!
//! Modbus has no subscriptions, times, qualities or authentication. The gateway polls, and dates each reading itself.
//!
//! ```text
//!  form ──► points ──► bus: planner ──► line: TCP, RTU over TCP, or RTU on a serial port
//! ```
mod bus;
mod line;
mod planner;
mod point;
mod serial;
mod station;
mod tap;
mod traffic;
mod unanswered;
mod value;

pub use point::{ABSENT_TERM, BITS_TERM, OFFSET_TERM, SCALE_FACTOR_TERM, SCALE_TERM};
pub use station::{DELAY_TERM, ECHO_TERM, MAX_REGISTERS_TERM, MESSAGE_WAIT_TERM, TIMEOUT_TERM};

use crate::{
    binding::{Binding, Call},
    config::Settings,
    error::{ConfigError, Failure},
    exchange::BindingResponse,
    profile::{CommandDelivery, MessageDelivery, Profile, SchemeSpec},
    sampling::{
        Member, Poller, Pool, ReadBack, Sample, Schedule, after_command, combined, empty_response, members,
        read_response, unless_all_failed,
    },
    subscription::SubscriptionSink,
    target::Target,
    thing::{Form, Operation},
};
use async_trait::async_trait;
use bus::Bus;
use futures_util::future::join_all;
use line::Endpoint;
use point::{ADDRESS_TERM, Point};
use serial::SerialLines;
use station::Station;
use std::{convert::Infallible, path::Path, sync::Arc};

const POLLING_TERM: &str = "modv:pollingTime";

pub(super) static PROFILE: Profile = Profile {
    binding: &ModbusBinding,
    name: "Modbus",
    messages: MessageDelivery::Latest,
    commands: CommandDelivery::Unkeyed,
    schemes: &[
        SchemeSpec { name: "modbus+tcp", default_port: 502, has_tls: false },
        SchemeSpec { name: "modbus+rtu+tcp", default_port: 502, has_tls: false },
        // The port of a serial line only serves to match allow rules.
        SchemeSpec { name: "modbus+rtu", default_port: 502, has_tls: false },
    ],
    prefix: "modv",
    vocabularies: &["https://www.w3.org/2019/wot/modbus#", "https://www.w3.org/2019/wot/modbus"],
    method_terms: &[],
    section: Some("serial"),
};

/// The Modbus binding.
#[derive(Debug)]
struct ModbusBinding;

#[async_trait]
impl Binding for ModbusBinding {
    fn configure(&self, section: toml::Value, directory: &Path) -> Result<Settings, ConfigError> {
        Ok(Arc::new(SerialLines::parse(section, directory)?))
    }

    fn locate(&self, target: &mut Target, form: &Form, operation: Operation) -> Result<(), Failure> {
        if operation == Operation::SubscribeEvent {
            return Err(Failure::unsupported("Modbus has no events; use an observable property"));
        }
        point::locate(target, form)?;
        for member in members(form, ADDRESS_TERM)? {
            let point = point_of(target, &member)?;
            if operation.is_command() {
                member.check_writable()?;
                point.check_writable()?;
            }
            Station::of(point.unit, form)?;
            Schedule::of(&member.form, POLLING_TERM)?;
        }
        ReadBack::start(form).map(drop)
    }

    async fn perform(&self, call: Call<'_>) -> Result<BindingResponse, Failure> {
        let property = Property::open(call)?;
        let Property { bus, station, points, members } = &property;
        let Some(point) = points.first().filter(|_| call.exchange.operation.is_command()) else {
            let samples = property.sample().await?;
            return read_response(combined(members.iter().zip(samples)));
        };
        let data = call.exchange.data.as_ref();
        let words = point.encode(data.ok_or_else(|| Failure::malformed("a Modbus write needs data"))?)?;
        call.prolong(bus);
        bus.write(*station, point, &words, call.exchange).await?;
        let Some(read_back) = ReadBack::start(&call.exchange.form)? else { return Ok(empty_response()) };
        loop {
            match bus.read(*station, point).await {
                Ok(found) if found == words => return read_response(point.decode(&found)),
                Ok(found) => read_back.retry(point.decode(&found)).await?,
                // A device may be busy while it applies the value.
                Err(failure) if failure.transient && read_back.retry(Err(failure.to_string())).await.is_ok() => {}
                Err(failure) => return Err(after_command(failure)),
            }
        }
    }

    async fn subscribe(&self, call: Call<'_>, _: &str, sink: &mut SubscriptionSink) -> Result<Infallible, Failure> {
        let property = Property::open(call)?;
        let schedule = Schedule::of(&call.exchange.form, POLLING_TERM)?;
        let mut poller = Poller::new(sink, call.admitted.target().path.clone(), schedule, &property.members)?;
        loop {
            poller.complete(property.sample().await).await?;
        }
    }

    async fn probe(&self, call: Call<'_>) -> Result<Vec<String>, Failure> {
        let property = Property::open(call)?;
        if let Some(point) = property.points.first().filter(|_| call.exchange.operation.is_command()) {
            return property.bus.connect(property.station, point).await.map(|()| Vec::new());
        }
        Ok(property.sample().await?.into_iter().filter_map(Result::err).collect())
    }
}

/// Returns the point of a member of the property at `target`.
fn point_of(target: &Target, member: &Member) -> Result<Point, Failure> {
    let mut target = target.clone();
    if member.name.is_some() {
        let unit = target.names()?.into_iter().next().unwrap_or_default();
        target.path = format!("/{unit}");
        target.query = None;
        point::locate(&mut target, &member.form)?;
    }
    Point::of(&target, &member.form)
}

fn endpoint(call: Call<'_>) -> Result<Endpoint, Failure> {
    let Target { scheme, host, .. } = call.admitted.target();
    match scheme.name() {
        "modbus+tcp" => Ok(Endpoint::Tcp(call.admitted.address())),
        "modbus+rtu+tcp" => Ok(Endpoint::RtuOverTcp(call.admitted.address())),
        _ => {
            let line = call.context.policy.config().settings::<SerialLines>().and_then(|lines| lines.0.get(host));
            let missing =
                || Failure::not_allowed(format!("the gateway has no [[serial]] section with the name {host}"));
            line.cloned().map(Endpoint::Serial).ok_or_else(missing)
        }
    }
}

/// The values of a call, and the bus of their unit.
struct Property {
    members: Vec<Member>,
    /// The point of each member.
    points: Vec<Point>,
    station: Station,
    bus: Arc<Bus>,
}

impl Property {
    /// Resolves the values of a call.
    ///
    /// # Errors
    /// Returns a `NotAllowed` failure unless every address that they cover is on the allow list.
    fn open(call: Call<'_>) -> Result<Self, Failure> {
        let mut target = call.admitted.target().clone();
        let form = &call.exchange.form;
        let members = members(form, ADDRESS_TERM)?;
        let points: Vec<_> = members.iter().map(|member| point_of(&target, member)).collect::<Result<_, _>>()?;
        for point in &points {
            for address in point.span().first..=point.span().last {
                point::set_path(&mut target, point.unit, point.table, address)?;
                call.context.policy.check_allow_list(&target)?;
            }
        }
        let mut station = Station::of(points.first().map_or(0, |point| point.unit), form)?;
        station.timeout = station.timeout.min(call.context.policy.config().attempt_timeout);
        let endpoint = endpoint(call)?;
        let unanswered = call.context.state();
        let bus =
            call.context.state::<Pool<Endpoint, Bus>>().get(endpoint.clone(), || Bus::start(endpoint, unanswered));
        Ok(Self { members, points, station, bus })
    }

    async fn sample(&self) -> Result<Vec<Sample>, Failure> {
        let reads: Vec<_> = self.points.iter().map(|point| self.bus.read(self.station, point)).collect();
        let results = join_all(reads).await.into_iter().zip(&self.points);
        unless_all_failed(results.map(|(words, point)| Ok(point.decode(&words?))).collect())
    }
}

//! The combinations of protocol, gateways and validators under test.
use crate::gateway::BrokerProtocol;
use clap::ValueEnum;
use std::fmt;

/// A deployment in which delivery is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// MQTT, one standalone gateway
    MqttSingle,
    /// MQTT, two standalone gateways of which one suffices
    MqttFailover,
    /// MQTT, a quorum of four standalone gateways
    MqttQuorum,
    /// AMQP, one gateway inside a validator
    AmqpSingle,
    /// MQTT, one gateway inside a validator
    MqttEmbedded,
    /// AMQP, two standalone gateways of which one suffices
    AmqpFailover,
    /// AMQP, a quorum of four standalone gateways
    AmqpQuorum,
    /// MQTT, a quorum of four gateways, each inside one of four validators
    MqttCluster,
}

impl Scenario {
    pub(super) fn protocol(self) -> BrokerProtocol {
        match self {
            Self::AmqpSingle | Self::AmqpFailover | Self::AmqpQuorum => BrokerProtocol::Amqp,
            _ => BrokerProtocol::Mqtt,
        }
    }

    pub(super) fn gateways(self) -> usize {
        match self {
            Self::MqttSingle | Self::MqttEmbedded | Self::AmqpSingle => 1,
            Self::MqttFailover | Self::AmqpFailover => 2,
            Self::MqttQuorum | Self::AmqpQuorum | Self::MqttCluster => 4,
        }
    }

    pub(super) fn is_quorum(self) -> bool {
        self.gateways() == 4
    }

    pub(super) fn is_embedded(self) -> bool {
        matches!(self, Self::MqttEmbedded | Self::AmqpSingle | Self::MqttCluster)
    }

    /// Returns the number of validators. With two, the chain can halt while the gateways' node still responds.
    pub(super) fn validators(self) -> usize {
        if self == Self::MqttCluster { 4 } else { 2 }
    }

    /// Returns the number of devices. With AMQP, each is a thing with its own connection to every gateway.
    pub(super) fn devices(self) -> usize {
        match self.protocol() {
            BrokerProtocol::Mqtt => 60,
            BrokerProtocol::Amqp => 6,
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

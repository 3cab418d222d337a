//! The combinations of protocol, gateways and validators under test.
use crate::gateway::BrokerProtocol;
use clap::ValueEnum;
use std::fmt;

/// A deployment in which delivery is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// MQTT, one standalone gateway
    MqttSingle,
    /// MQTT, an active gateway and a standby. In the end, the active one loses its disk
    MqttFailover,
    /// MQTT, a quorum of four standalone gateways
    MqttQuorum,
    /// AMQP, one gateway inside a validator
    AmqpSingle,
    /// MQTT, one gateway inside a validator
    MqttEmbedded,
    /// AMQP, an active gateway and a standby. In the end, the active one loses its disk
    AmqpFailover,
    /// AMQP, a quorum of four standalone gateways
    AmqpQuorum,
    /// MQTT, a quorum of four gateways, each inside one of four validators
    MqttCluster,
    /// MQTT, one gateway at a remote site, whose links, power, key and journal fail too
    MqttSite,
    /// The same with devices that sign their messages
    MqttSigned,
    /// The same with a private fleet
    MqttPrivate,
    /// MQTT, a public and a private fleet whose gateways are replaced, added and removed
    Handover,
    /// MQTT, a private device under an agreement, whose owner keeps losing one of its two nodes for good
    LostNode,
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
            Self::MqttSite | Self::MqttSigned | Self::MqttPrivate | Self::LostNode => 1,
            Self::MqttFailover | Self::AmqpFailover => 2,
            Self::Handover => 3,
            Self::MqttQuorum | Self::AmqpQuorum | Self::MqttCluster => 4,
        }
    }

    pub(super) fn is_site(self) -> bool {
        matches!(self, Self::MqttSite | Self::MqttSigned | Self::MqttPrivate)
    }

    /// Returns whether the devices form a fleet. Otherwise each is a thing with its own connection to every gateway.
    pub(super) fn is_fleet(self) -> bool {
        self.protocol() == BrokerProtocol::Mqtt && self != Self::MqttSigned
    }

    pub(super) fn has_standby(self) -> bool {
        matches!(self, Self::MqttFailover | Self::AmqpFailover)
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

    pub(super) fn devices(self) -> usize {
        if self.is_fleet() { 60 } else { 6 }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

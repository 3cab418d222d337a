//! Integration tests of the protocol bindings against local mock servers and third-party servers.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
mod coap;
mod fixtures;
mod http;
mod ipfs;
mod libcoap;
mod mosquitto;
mod mqtt;
mod nginx;
mod rabbitmq;
mod servers;
mod ssrf;
mod telegrams;
mod tenants;
mod wills;

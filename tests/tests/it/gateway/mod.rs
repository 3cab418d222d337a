//! Runs small versions of the gateway scenarios. The `gateway` binary runs them at full size.
mod commands;
mod dead_letters;
mod delivery;
mod demand_response;
mod device_list;
mod devices;
mod explain;
mod flaws;
mod generations;
mod heavy_triggers;
mod link;
mod offline;
mod parity;
mod permissions;
mod private;
mod resending;
mod setup;
mod signed_responses;
mod streams;
mod tenants;
mod time;
mod triggers;
mod urgency;
mod webhooks;

use pervade_tests::gateway::{
    BrokerProtocol, archive, asset_tracking, cellar, encounter, hostile_callbacks, intermittent_delivery,
    manufacturing, shipping_cost,
};

#[tokio::test(flavor = "multi_thread")]
async fn long_unsigned_sensor_raises_an_alarm_within_seconds() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", cellar(dir.path()).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn long_shipping_cost_needs_a_quorum_of_identical_responses() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", shipping_cost(dir.path()).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn long_delivery_is_paid_once_despite_link_gateway_broker_and_node_failures() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", intermittent_delivery(dir.path(), BrokerProtocol::Mqtt).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_delivery_over_amqp_is_paid_once() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", intermittent_delivery(dir.path(), BrokerProtocol::Amqp).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_each_arrival_is_announced_once() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", asset_tracking(dir.path()).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_encounter_requires_matching_nonces_from_both_devices() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", encounter(dir.path()).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_three_machines_report_the_same_temperature_and_the_hot_one_is_stopped_once() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", manufacturing(dir.path()).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_malicious_callbacks_do_not_affect_others_or_delay_blocks() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", hostile_callbacks(dir.path()).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_external_file_must_match_its_content_identifier() {
    let dir = tempfile::tempdir().unwrap();
    println!("{}", archive(dir.path()).await.unwrap());
}

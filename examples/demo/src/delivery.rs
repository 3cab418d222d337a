//! The delivery story. A dock confirms a delivery while the gateways are disconnected from its broker.
use crate::network::{DemoNetwork, WAIT, ether};
use alloy_primitives::U256;
use alloy_sol_types::SolValue;
use eyre::ensure;
use pervade_tests::{
    gateway::{IDelivery, SimulatedDevice, now_ms},
    harness::dev_account,
};
use serde_json::json;

const DOCK: &str = "dock-7";
/// The price of the delivery, in ether.
const PRICE: u64 = 5;
/// The duration of the outage, in blocks.
const OUTAGE_BLOCKS: u64 = 8;

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let dock = SimulatedDevice::new(&network.owner, DOCK);
    let about = json!({ "title": "Dock 7", "description": "A loading dock that confirms deliveries." });
    network.register(&dock, DOCK, about).await?;
    // Once this message is on chain, a gateway has subscribed to the dock's topic.
    network.deliver(&dock, DOCK, 1, &[dock.message(1, b"dock 7 is open")]).await?;
    let supplier = dev_account(2).address();
    let initial_balance = network.owner.balance(supplier).await?;
    let arguments = (supplier, dock.id(), now_ms() / 1_000 + 3_600).abi_encode_params();
    let delivery =
        network.owner.deploy(include_str!("../../../tests/contracts/Delivery.hex"), arguments, ether(PRICE)).await?;
    dock.grant(&mut network.owner, delivery).await?;
    network.owner.call(delivery, &IDelivery::beginCall {}, ether(1)).await?;
    network.narrate("A buyer's contract holds 5 ether until dock 7 confirms the delivery.").await?;

    network.link.cut();
    let confirmation = dock.message(2, b"42 pallets, complete");
    network.publish(DOCK, std::slice::from_ref(&confirmation)).await?;
    network
        .narrate("The gateways lose their link to the broker. The dock confirms, and its message is queued.")
        .await?;
    network.wait_for_blocks(OUTAGE_BLOCKS).await?;
    let payments = IDelivery::paymentsCall {};
    ensure!(network.owner.view(delivery, &payments).await?.is_zero(), "the supplier was paid while the link was down");

    network.link.restore();
    network.owner.wait_for(delivery, &payments, WAIT, |count| *count == U256::ONE).await?;
    network.narrate("The link is restored. The confirmation reaches the chain, and the supplier is paid.").await?;
    network.print_link(&format!("thing/{}", dock.id()));

    // A broker may redeliver a message, which must not cause a second payment.
    network.publish(DOCK, &[confirmation.clone(), confirmation]).await?;
    network.deliver(&dock, DOCK, 3, &[dock.message(3, b"dock 7 is closed")]).await?;
    ensure!(network.owner.view(delivery, &payments).await? == U256::ONE, "the supplier was paid twice");
    network.ensure_earned(supplier, initial_balance, PRICE).await?;
    network.narrate("The broker delivers the confirmation two more times. The duplicates are ignored.").await
}

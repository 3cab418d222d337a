//! The shipping cost story. A contract queries a carrier's web service through four gateways.
use crate::network::{DemoNetwork, WAIT, gateways};
use alloy_primitives::{Address, U256};
use alloy_sol_types::SolValue;
use eyre::ensure;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use pervade_tests::gateway::{IShipping, SimulatedDevice};
use serde_json::json;

/// The price that the contract uses when the request fails.
const FALLBACK: u64 = 999;
/// The failure code for responses that do not reach a quorum.
const NO_QUORUM: u16 = 6;

pub(crate) async fn run(network: &mut DemoNetwork) -> eyre::Result<()> {
    let carrier = SimulatedDevice::new(&network.owner, "carrier");
    let port = network.carriers[0].address.port();
    let description = json!({
        "title": "Carrier North", "description": "The carrier's web service for shipping prices.",
        "properties": { "shipmentCost": {
            "type": "integer", "readOnly": true, "uriVariables": { "device": { "type": "string" } },
            "forms": [{
                "href": format!("http://carrier.example:{port}/ShipmentCost{{?device}}"), "contentType": "text/plain",
                "op": "readproperty",
            }],
        } },
    });
    network.register_as(&carrier, &description).await?;
    let arguments = (carrier.id(), U256::from(FALLBACK), U256::from(gateways().len())).abi_encode_params();
    let shipping =
        network.owner.deploy(include_str!("../../../tests/contracts/Shipping.hex"), arguments, U256::ZERO).await?;
    carrier.grant(&mut network.owner, shipping).await?;
    network.fund(shipping, 1).await?;
    network.narrate("A contract requests the cost of shipping a pump from the carrier's web service.").await?;

    request_price(network, shipping, 420, 0).await?;
    network.narrate("The gateways query the service and sign identical responses. The contract receives 420.").await?;
    network.print_link(&format!("request/{}", last_request(network, shipping).await?));

    network.carriers[3].respond_with(200, "1");
    request_price(network, shipping, 420, 0).await?;
    network.narrate("One gateway reports a false price of 1. The other three form a quorum: still 420.").await?;

    network.carriers[2].respond_with(200, "2");
    request_price(network, shipping, FALLBACK, NO_QUORUM).await?;
    network
        .narrate("Two gateways report false prices. Without a quorum, the contract uses its fallback price: 999.")
        .await?;
    network.print_link(&format!("request/{}", last_request(network, shipping).await?));
    for carrier in &network.carriers {
        carrier.respond_with(200, "420");
    }
    Ok(())
}

/// Makes the contract request the price, and checks the resulting price and failure code.
async fn request_price(network: &mut DemoNetwork, shipping: Address, price: u64, code: u16) -> eyre::Result<()> {
    network.owner.call(shipping, &IShipping::askCall { device: "VerticalPump".into() }, U256::ZERO).await?;
    let status = IThings::statusOfCall { requestId: last_request(network, shipping).await? };
    let wanted = if code == 0 { IThings::Status::Fulfilled } else { IThings::Status::Failed };
    network.owner.wait_for(THINGS_ADDRESS, &status, WAIT, |found| found.status == wanted).await?;
    let found = network.owner.view(shipping, &IShipping::priceCall {}).await?;
    ensure!(found == U256::from(price), "the price is {found}, expected {price}");
    ensure!(network.owner.view(shipping, &IShipping::failureCall {}).await? == code, "expected failure code {code}");
    Ok(())
}

async fn last_request(network: &DemoNetwork, shipping: Address) -> eyre::Result<U256> {
    network.owner.view(shipping, &IShipping::lastRequestCall {}).await
}

//! The shipping cost scenario from the paper. A contract queries a web service through four gateways, some of which
//! report a wrong price.
use super::{
    AccountClient, GATEWAY_ARGUMENTS, HttpService, IShipping, SimulatedDevice, allow, gateway_key, proved_slot,
    write_gateway,
};
use crate::{
    cluster::LocalCluster,
    harness::{dev_account, free_ports, parse_quantity},
};
use alloy_primitives::{Address, U256};
use alloy_sol_types::SolValue;
use eyre::ensure;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings;
use serde_json::json;
use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::{Duration, Instant},
};

const GATEWAYS: u32 = 4;
const PRICE: u64 = 420;
const NEW_PRICE: u64 = 421;
const FALLBACK: u64 = 999;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);
/// The failure code for responses that do not reach a quorum.
const NO_QUORUM: u16 = 6;
/// The block time, in milliseconds.
const PERIOD_MS: u64 = 200;

/// The results of the shipping cost scenario.
#[derive(Debug)]
pub struct ShippingReport {
    /// The time from the request until the price is stored, with four honest gateways.
    pub honest: Duration,
    /// The same time with one faulty gateway.
    pub one_faulty: Duration,
    /// The time from the request until the fallback price is stored, with two faulty gateways that report different
    /// prices.
    pub two_faulty: Duration,
}

impl fmt::Display for ShippingReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [honest, one, two] = [self.honest, self.one_faulty, self.two_faulty].map(|time| time.as_millis());
        writeln!(f, "| all honest | one faulty | two faulty: code 6, fallback | block interval |")?;
        writeln!(f, "|---|---|---|---|")?;
        write!(f, "| {honest} ms | {one} ms | {two} ms | {PERIOD_MS} ms |")
    }
}

/// Runs the shipping cost scenario.
///
/// # Errors
/// Returns an error if the contract ends up with the wrong price or failure code, or if a node cannot prove the price.
pub async fn shipping_cost(dir: &Path) -> eyre::Result<ShippingReport> {
    // Each gateway reaches its own instance of the service, so that its response can be falsified individually.
    let [port] = free_ports()?;
    let mut services = Vec::new();
    for index in 0..GATEWAYS {
        let address = SocketAddr::from((Ipv4Addr::new(127, 0, 1, 10 + index as u8), port));
        services.push(HttpService::start(address, &PRICE.to_string()).await?);
    }
    let mut cluster = LocalCluster::create(dir, GATEWAYS as usize, PERIOD_MS)?;
    for (index, service) in services.iter().enumerate() {
        let config = allow("http", "carrier.test", &service.address.ip().to_string(), port);
        write_gateway(&cluster.node_dir(index), index as u32, &config)?;
    }
    cluster.start_with(&[0, 1, 2, 3], &GATEWAY_ARGUMENTS).await?;

    let mut owner = AccountClient::new(cluster.node(0).rpc.url(), dev_account(0)).await?;
    let carrier = SimulatedDevice::new(&owner, "carrier");
    let href = format!("http://carrier.test:{port}/ShipmentCost{{?device}}");
    let affordances = json!({ "properties": { "shipmentCost": {
        "type": "integer", "readOnly": true, "uriVariables": { "device": { "type": "string" } },
        "forms": [{ "href": href, "contentType": "text/plain", "op": "readproperty" }],
    } } });
    let gateways: Vec<_> = (0..GATEWAYS).map(|index| gateway_key(index).address()).collect();
    carrier.register(&mut owner, &affordances, &gateways).await?;
    let arguments = (carrier.id(), U256::from(FALLBACK), U256::from(GATEWAYS)).abi_encode_params();
    let shipping = owner.deploy(include_str!("../../contracts/Shipping.hex"), arguments, U256::ZERO).await?;
    carrier.grant(&mut owner, shipping).await?;
    let ether = U256::from(10).pow(U256::from(18));
    owner.call(THINGS_ADDRESS, &IThings::fundCall { account: shipping }, ether).await?;

    let mut request_price = async |price: u64, code: u16| -> eyre::Result<Duration> {
        owner.call(shipping, &IShipping::askCall { device: "VerticalPump".into() }, U256::ZERO).await?;
        let request = owner.view(shipping, &IShipping::lastRequestCall {}).await?;
        let status = IThings::statusOfCall { requestId: request };
        let wanted = if code == 0 { IThings::Status::Fulfilled } else { IThings::Status::Failed };
        let took = owner.wait_for(THINGS_ADDRESS, &status, RESPONSE_TIMEOUT, |found| found.status == wanted).await?;
        let found = owner.view(shipping, &IShipping::priceCall {}).await?;
        ensure!(found == U256::from(price), "the price is {found}, expected {price}");
        ensure!(owner.view(shipping, &IShipping::failureCall {}).await? == code, "expected failure code {code}");
        Ok(took)
    };
    let honest = request_price(PRICE, 0).await?;
    // A quorum is enough, so a slow gateway may skip the request.
    let was_queried =
        |service: &&HttpService| service.state.lock().requests.contains_key("/ShipmentCost?device=VerticalPump");
    let queried = services.iter().filter(was_queried).count();
    ensure!(queried * 3 > services.len() * 2, "only {queried} gateways queried the service");
    for service in &services {
        service.respond_with(200, &NEW_PRICE.to_string());
    }
    services[3].respond_with(200, "1");
    let one_faulty = request_price(NEW_PRICE, 0).await?;
    ensure_proved(&cluster, shipping, NEW_PRICE).await?;
    services[2].respond_with(200, "2");
    let two_faulty = request_price(FALLBACK, NO_QUORUM).await?;

    ensure_proved(&cluster, shipping, FALLBACK).await?;
    // The gateway processes a block slightly later than its node.
    let started = Instant::now();
    loop {
        let status = cluster.node(1).rpc.call("pervade_gatewayStatus", json!([])).await?;
        if status["account"] == json!(gateways[1]) && status["openRequests"] == 0 {
            break;
        }
        ensure!(started.elapsed() < RESPONSE_TIMEOUT, "{status}");
        tokio::time::sleep(POLL).await;
    }
    Ok(ShippingReport { honest, one_faulty, two_faulty })
}

/// Checks that each of the other nodes proves the price against the state root of its latest block.
async fn ensure_proved(cluster: &LocalCluster, shipping: Address, price: u64) -> eyre::Result<()> {
    let head = parse_quantity(&cluster.node(0).rpc.call("eth_blockNumber", json!([])).await?)?;
    for index in 1..cluster.len() {
        let node = cluster.node(index);
        node.wait_for_height(head.saturating_to(), RESPONSE_TIMEOUT).await?;
        let proved = proved_slot(&node.rpc, shipping, U256::ZERO).await?;
        ensure!(proved == U256::from(price), "validator {index} proved {proved}, expected {price}");
    }
    Ok(())
}

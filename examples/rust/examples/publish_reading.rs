//! Registers a device and publishes one reading that the device has signed.
//!
//! Start `pervade node --dev`, then run:
//!
//! ```text
//! cargo run -p pervade-examples --example publish_reading [URL]
//! ```
use alloy_primitives::{B256, b256};
use pervade_client::{
    Account, Call, Device, Ed25519Key, HttpRpcClient, Numbering, PricingPolicy, RpcClient, Secp256k1Key, SigningDomain,
    TransactionSender,
    contracts::{IThings, addresses::THINGS_ADDRESS},
    rpc_types::TypedDataDomain,
};
use serde_json::json;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The key of the first funded account of a development chain. It is public, so never use it on a real network.
const OWNER_KEY: B256 = b256!("ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80");
/// The device's key. A real device generates its own key, ideally in a secure element.
const DEVICE_KEY: B256 = B256::repeat_byte(7);

#[tokio::main]
async fn main() -> eyre::Result<()> {
    let url = std::env::args().nth(1).unwrap_or_else(|| "http://127.0.0.1:8545".to_owned());
    let client = HttpRpcClient::new(&url)?.with_timeout(Duration::from_secs(60));
    // Signatures are valid on one network only. Firmware stores these values instead of asking a node.
    let domain: TypedDataDomain = serde_json::from_value(client.call("pervade_signingDomain", Vec::new()).await?)?;
    let domain = SigningDomain { chain_id: domain.chain_id, genesis_hash: domain.salt };
    let owner = Account::new(Secp256k1Key::new(&OWNER_KEY)?, domain.chain_id)?;

    // An account can register an ID only once, so each run uses a new one.
    let now_ms = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?;
    let id = format!("urn:example:thermometer:{now_ms}");
    let device = Device::new(owner.address(), &id, Ed25519Key::new(&DEVICE_KEY), domain);

    // The device signs its consent to this owner, and the owner pays for the registration.
    let description = json!({
        "@context": "https://www.w3.org/2022/wot/td/v1.1",
        "id": device.id(),
        "title": "Thermometer",
        "securityDefinitions": { "nosec": { "scheme": "nosec" } },
        "security": "nosec",
    })
    .to_string();
    let registration = device.registration(description.as_bytes())?;
    execute(&client, &owner, Call::function(THINGS_ADDRESS, &registration, 0)).await?;
    println!("registered {} as {}", device.id(), device.thing());

    // Any account can submit a signed message. Without a mapping, the chain logs the payload but does not decode it.
    let mut numbering = Numbering::from_clock(now_ms);
    let message = device.message(numbering.advance(), now_ms, B256::ZERO, b"21.5")?;
    let publish = IThings::publishBatchCall { messages: vec![message] };
    let hash = execute(&client, &owner, Call::function(THINGS_ADDRESS, &publish, 0)).await?;
    println!("published the reading in transaction {hash}");
    Ok(())
}

/// Sends a call with an estimated gas limit, waits for its inclusion and returns the transaction hash.
async fn execute(client: &HttpRpcClient, account: &Account<Secp256k1Key>, mut call: Call) -> eyre::Result<B256> {
    let sender = TransactionSender::new(client, PricingPolicy::DEFAULT);
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    call.gas_limit = sender.gas_limit(account.address(), &call, Some(now)).await?;
    let transaction = sender.sign(account, &call, sender.suggested_fees().await?).await?;
    let receipt = sender.submit_and_wait(&transaction.raw).await?;
    eyre::ensure!(receipt["status"] == "0x1", "transaction {} reverted", transaction.hash);
    Ok(transaction.hash)
}

//! Checks that a gateway splits a burst whose triggers need more gas than one transaction may use.
use super::explain::{ACCEPTED, FORWARDER, mapping, start};
use alloy_primitives::{U256, utils::parse_ether};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{self, Trigger, TriggerKind};
use pervade_tests::gateway::{printed_id, wait_until};

/// Each of 32 triggers takes about 45,000 gas for each message, so the burst needs more than 64 million.
const TRIGGERS: u64 = 32;
const MESSAGES: u64 = 60;

#[tokio::test(flavor = "multi_thread")]
async fn long_every_trigger_fires_for_every_message_of_a_burst_on_credit() -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let testbed = start(dir.path()).await?;
    let added = testbed.run(&format!("thing add urn:x:a --mqtt BROKER/a {}", mapping(dir.path(), "v")?))?;
    let thing = printed_id(&added, "thing")?;

    let mut owner = testbed.client().await?;
    let contract = owner.deploy(FORWARDER, Vec::new(), U256::ZERO).await?;
    owner.things(&IThings::grantCall { thing, consumer: contract, operations: 8, expiry: u64::MAX }).await?;
    owner.call(contract, &IThings::fundCall { account: contract }, parse_ether("100")?).await?;
    let trigger = Trigger { thing, ..Trigger::new(TriggerKind::Published, ACCEPTED, 100_000, 100_000_000_000) };
    owner.call_all(contract, &vec![IThings::createMessageTriggerCall { trigger }; TRIGGERS as usize]).await?;
    let value = owner.view(THINGS_ADDRESS, &IThings::balanceOfCall { account: contract }).await?.free;
    owner.call(contract, &IThings::withdrawCall { to: owner.address(), value }, U256::ZERO).await?;

    let payloads = (0..MESSAGES).map(|level| format!(r#"{{"v":{level}}}"#).into_bytes());
    testbed.broker.publish("a", payloads.collect()).await?;
    for id in 1..=TRIGGERS {
        let state = IThings::triggerOfCall { triggerId: U256::from(id) };
        wait_until("all firings", async || Ok(owner.view(THINGS_ADDRESS, &state).await?.firings >= MESSAGES)).await?;
    }
    Ok(())
}

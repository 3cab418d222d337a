//! Agreements of accounts that are contracts, or whose keys are revoked.
use super::{
    deal::{Deal, with},
    market::Visibility::Public,
    operations::{start_node, wait_for_metric},
    templates::{FREIGHT, readings},
};
use crate::private::{Steps, network::Member};
use alloy_primitives::{Address, U256};
use alloy_sol_types::{SolValue, sol};
use eyre::{ContextCompat, ensure};
use pervade_chainspec::params::{GOVERNANCE_ADDRESS, THINGS_ADDRESS};
use pervade_contracts::{
    IGovernance::{memberOfCall, revokeAccountCall},
    IThings,
    agreements::{
        AGREEMENTS_ADDRESS, Decider,
        IAgreements::{acceptCall, setAgentCall},
        Stage,
    },
};
use pervade_node::{
    dev,
    keys::{stored_address, write_keystore},
};
use pervade_tests::{
    gateway::AccountClient,
    harness::{dev_account, parse_quantity, write_secret},
};
use serde_json::json;
use std::fs;

/// The creation code of a wallet that forwards every call and its value to the Agreements contract.
const WALLET: &str = "75365f5f375f5f365f346171055af16014575f5ffd5b005f526016600af3";
const AT_RISK: &str = r#"pervade_agreements_at_risk{reason="statement"}"#;

sol! {
    function balanceOf(address account) returns (uint256 amount);
    function transfer(address to, uint256 value);
}

async fn revoke(node: &Member, account: Address) -> eyre::Result<()> {
    let mut admin = AccountClient::new(node.rpc.url(), dev::validator()?).await?;
    admin.call(GOVERNANCE_ADDRESS, &revokeAccountCall { account }, U256::ZERO).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_node_settles_for_a_wallet_and_a_revoked_party_and_reports_a_revoked_agent() -> eyre::Result<()> {
    Steps::in_directory(async |root, _| {
        let agent = dev_account(4);
        write_keystore(&root.join("agent.json"), &agent, "secret")?;
        write_secret(&root.join("agent.txt"), "secret")?;
        let key = format!("--private.key={}", root.join("agent.json").display());
        let password = format!("--private.password={}", root.join("agent.txt").display());
        let (node, market) = start_node(root, &[&key, &password]).await?;
        let [north, retailer] = market.honest();
        let rows = readings();
        let truck = market.device(north, Public).await?;
        truck.report(&rows[..11]).await?;
        // The auditor has not consented to be the referee of the wallet.
        let settings = json!({ "responseTime": "1s", "referee": null });
        let file = with(truck.shipment("2000.00"), settings.clone());

        let wallet = retailer.deploy(WALLET, Vec::new()).await?;
        let of_wallet = Deal::offer_changed(market.honest(), file.clone(), |offer| offer.customer = wallet).await?;
        let deposit = of_wallet.offer.funding(wallet, 0, 1).value;
        retailer.send(wallet, &setAgentCall { agent: agent.address() }, U256::ZERO).await?;
        retailer
            .send(
                wallet,
                &acceptCall { offer: of_wallet.offer.clone(), periods: 1, reviewed: Default::default() },
                deposit,
            )
            .await?;
        let of_revoked = Deal::agree(market.honest(), file.clone()).await?;
        let disowned = north.deploy(WALLET, Vec::new()).await?;
        let impatient = with(file.clone(), json!({ "waitingTime": "1s" }));
        let of_disowned = Deal::offer_changed(market.honest(), impatient, |offer| offer.customer = disowned).await?;
        revoke(north, disowned).await?;
        revoke(north, retailer.address()).await?;
        truck.report(&rows[11..]).await?;
        for deal in [of_wallet, of_revoked] {
            deal.expect(&[FREIGHT], Decider::Parties).await?;
        }

        // A revoked contract can still name the agent and accept, but the node does not state for it. The validator
        // rules instead, for which it needs the node's key as its agent.
        let mut validator = AccountClient::new(north.rpc.url(), dev::validator()?).await?;
        validator.call(AGREEMENTS_ADDRESS, &setAgentCall { agent: agent.address() }, U256::ZERO).await?;
        let deposit = of_disowned.offer.funding(disowned, 0, 1).value;
        north.send(disowned, &setAgentCall { agent: agent.address() }, U256::ZERO).await?;
        north
            .send(
                disowned,
                &acceptCall { offer: of_disowned.offer.clone(), periods: 1, reviewed: Default::default() },
                deposit,
            )
            .await?;
        of_disowned.expect(&[FREIGHT], Decider::Arbiter).await?;
        wait_for_metric(&node, AT_RISK, 0.0).await?;

        // This shipment stays open, because it lacks readings. The auditor has named the agent too.
        let truck = market.device(north, Public).await?;
        truck.report(&rows[..11]).await?;
        let file = with(truck.shipment("2000.00"), settings);
        let open = Deal::agree([north, &market.auditor], file).await?;
        open.wait_for_stage(0, Stage::Open).await?;
        let explain = format!("explain --agreement {}", open.id);
        let problem = format!("{}, the agent of {}, is revoked", agent.address(), north.address());
        for command in ["status", &explain] {
            ensure!(!north.read(command).await?.contains("revoked"), "a healthy node reports a problem");
        }
        wait_for_metric(&node, AT_RISK, 0.0).await?;

        // The remedy is a new agent, also for a party that is revoked itself.
        revoke(north, north.address()).await?;
        revoke(north, agent.address()).await?;
        for command in ["status", &explain] {
            north.wait_for_output(command, |text| text.contains(&problem) && text.contains("--private.key")).await?;
        }
        wait_for_metric(&node, AT_RISK, 1.0).await?;
        wait_for_metric(&node, "pervade_agreements_failing", 1.0).await?;
        // Without its member, the node's feeds would pass all private readings.
        let status = north.rpc.call("pervade_privateStatus", json!([])).await?;
        ensure!(status["member"] == 1, "{status}");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_a_rotation_waits_for_open_agreements_and_moves_all_money() -> eyre::Result<()> {
    Steps::in_directory(async |root, _| {
        let (node, market) = start_node(root, &[]).await?;
        let [north, retailer] = market.honest();
        let treasury = dev_account(5);
        let old = treasury.address();
        let keys = root.join("offline");
        fs::create_dir(&keys)?;
        for (role, key) in [("admin", dev::validator()?), ("treasury", treasury)] {
            write_keystore(&keys.join(format!("{role}.json")), &key, "secret")?;
            write_secret(&keys.join(format!("{role}-password.txt")), "secret")?;
        }

        // The treasury has one token, and ether in Things. It earns ether and another token as the payee of escrows.
        let ether = U256::from(10_u64.pow(18));
        let code = include_str!("../../../contracts/LoadToken.hex").trim();
        let supply = (ether * U256::from(10)).abi_encode();
        let sent = retailer.deploy(code, supply.clone()).await?;
        let earned = retailer.deploy(code, supply).await?;
        retailer.send(sent, &transferCall { to: old, value: U256::from(7) }, U256::ZERO).await?;
        retailer.send(THINGS_ADDRESS, &IThings::fundCall { account: old }, ether).await?;
        let rows = readings();
        let truck = market.device(north, Public).await?;
        truck.report(&rows[..11]).await?;
        let mut deals = Vec::new();
        for currency in [json!(earned), json!("ether")] {
            let escrow = json!({ "currency": currency, "items": [{ "payee": old }] });
            deals.push(Deal::agree(market.honest(), with(truck.shipment("2"), escrow)).await?);
        }

        let rotate = "member rotate treasury --keys offline --dir .";
        let refusal = north.fails(rotate, "a part in agreements (2, 1)").await?;
        ensure!(refusal.contains("pervade agreement end") && !keys.join("treasury.next").exists(), "{refusal}");
        truck.report(&rows[11..]).await?;
        let freight = FREIGHT * 10_i128.pow(13);
        for deal in deals {
            deal.expect(&[freight], Decider::Parties).await?;
        }

        let balance = async |account: Address| -> eyre::Result<U256> {
            parse_quantity(&node.rpc.call("eth_getBalance", json!([account, "latest"])).await?)
        };
        let before = balance(old).await?;
        let rotated = north.read(rotate).await?;
        let new = stored_address(&keys.join("treasury.json"))?.wrap_err("no address")?;
        let freight = U256::from(freight.cast_unsigned());
        for (token, amount) in [(sent, U256::from(7)), (earned, freight)] {
            ensure!(north.view(token, &balanceOfCall { account: new }).await? == amount, "{rotated}");
        }
        // The fees are less than a tenth of an ether.
        ensure!(balance(new).await? + ether / U256::from(10) > before + freight + ether, "{rotated}");
        let is_active =
            async |account| north.view(GOVERNANCE_ADDRESS, &memberOfCall { account }).await.map(|it| it.active);
        ensure!(!is_active(old).await?, "{rotated}");

        let kept = north.read(&format!("{rotate} --old-account keep")).await?;
        ensure!(is_active(new).await? && kept.contains("kept") && kept.contains("rotated"), "{kept}");
        Ok(())
    })
    .await
}

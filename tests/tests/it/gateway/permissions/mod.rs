//! Runs random actions of two tenants and an outsider against a real gateway, and checks one invariant after each:
//!
//! > No action by member A causes traffic to B's device, uses B's credential or charges B's budget, unless B granted
//! > it.
//!
//! The comparison with the model is exact, so authorized requests must also arrive and be charged. The test waits for
//! events and never for a period of time. `SEED=N` repeats a run. The permission model test of the precompiles covers
//! the chain's half of the invariant.
mod model;
mod site;

use alloy_primitives::U256;
use eyre::{WrapErr, bail, ensure};
use model::{ALICE, ALL_OPERATIONS, Action, BOB, Change, Effect, Form, Model, OPERATIONS, OUTSIDER, PATHS, TENANTS};
use pervade_contracts::IThings::Operation::{InvokeAction, ReadProperty};
use pervade_tests::gateway::wait_until;
use rand::{SeedableRng, rngs::StdRng};
use serde_json::json;
use site::{Site, request_id};

const RANDOM_ACTIONS: usize = 60;
/// The failure code of a request that the gateway's policy denies.
const NOT_ALLOWED: u16 = 7;

struct Run {
    site: Site,
    model: Model,
    /// The gas of the reports for each tenant's things.
    gas: [u64; TENANTS],
    /// The number of reports, which are the only transactions that the gateway may send.
    reports: u64,
}

impl Run {
    async fn act(&mut self, actor: usize, thing: usize, change: Change) -> eyre::Result<()> {
        let action = Action { actor, thing, change };
        let effect = self.model.apply(action);
        println!("{action:?} => {effect:?}");
        let mut expected = None;
        match (effect, self.site.perform(action).await?) {
            (Effect::Reverted, None) | (Effect::Accepted, Some(_)) => {}
            (Effect::Ignored, Some(receipt)) => {
                let id = json!(U256::from_be_bytes(request_id(&receipt)?.0));
                let is_listed = async || {
                    let status = self.site.status().await?;
                    Ok(status["failures"].as_array().into_iter().flatten().any(|failure| failure["requestId"] == id))
                };
                wait_until("the gateway to list the request", is_listed).await?;
            }
            (Effect::Reported { payer, traffic }, Some(receipt)) => {
                let id = request_id(&receipt)?;
                wait_until("the callback", async || Ok(self.site.outcome(id).await?.is_some())).await?;
                let code = self.site.outcome(id).await?;
                let wanted = if traffic.is_some() { 0 } else { NOT_ALLOWED };
                ensure!(code == Some(wanted), "code {code:?} instead of {wanted}: {}", self.site.status().await?);
                self.gas[payer] += self.site.report_gas(id).await?;
                self.reports += 1;
                expected = traffic;
            }
            (_, receipt) => bail!("the chain disagrees with the model; the receipt of a success is {receipt:?}"),
        }
        self.check_costs().await?;
        let traffic = self.site.take_traffic()?;
        ensure!(traffic == expected.as_slice(), "the devices received {traffic:?} instead of {expected:?}");
        Ok(())
    }

    /// Waits until the gateway is idle, and compares its transactions and the tenants' budgets with the model.
    async fn check_costs(&self) -> eyre::Result<()> {
        let is_settled = async || {
            let status = self.site.status().await?;
            let used = self.site.gas_used(&status);
            let wanted = self.gas.map(Some);
            let is_within = used.iter().zip(&wanted).all(|(used, wanted)| used <= wanted);
            ensure!(is_within, "the tenants were charged {used:?} instead of {wanted:?}");
            Ok(used == wanted && status["openRequests"] == 0 && status["transactions"] == 0)
        };
        wait_until("the gateway to charge its reports", is_settled).await?;
        let sent = self.site.gateway_transactions().await?;
        ensure!(sent == self.reports, "the gateway sent {sent} transactions instead of {}", self.reports);
        Ok(())
    }

    /// Registers a new thing and grants all operations to a member's contract.
    async fn register(&mut self, owner: usize, form: Form, grantee: usize) -> eyre::Result<usize> {
        let thing = self.model.next_thing();
        self.act(owner, thing, Change::Register(form)).await?;
        self.act(owner, thing, Change::Grant { to: grantee, operations: ALL_OPERATIONS }).await?;
        Ok(thing)
    }

    /// Performs the actions that every run needs, whatever its seed: honest use, and each kind of attack on Bob.
    async fn opening(&mut self) -> eyre::Result<()> {
        let valve = self.register(BOB, Form::honest(BOB), ALICE).await?;
        for operation in OPERATIONS {
            self.act(ALICE, valve, Change::Request(operation)).await?;
        }
        self.act(OUTSIDER, valve, Change::Request(InvokeAction)).await?;

        let public = Form { path: PATHS[1], key_in: None, ..Form::honest(BOB) };
        let copy = self.register(ALICE, public, ALICE).await?;
        self.act(ALICE, copy, Change::Request(InvokeAction)).await?;
        let variants = [Form { key_in: Some("query"), ..public }, Form { is_post: true, ..public }];
        for form in PATHS.map(|path| Form { path, ..public }).into_iter().chain(variants) {
            self.act(ALICE, copy, Change::Update(form)).await?;
            self.act(ALICE, copy, Change::Request(ReadProperty)).await?;
        }

        // The outsider's request is still open when Bob accepts the thing.
        let gift = self.register(OUTSIDER, Form::honest(BOB), OUTSIDER).await?;
        self.act(OUTSIDER, gift, Change::Request(InvokeAction)).await?;
        self.act(OUTSIDER, gift, Change::Offer { to: BOB }).await?;
        self.act(BOB, gift, Change::Accept(Form::honest(BOB))).await?;
        self.act(OUTSIDER, gift, Change::Request(InvokeAction)).await
    }

    /// Restarts the gateway, which then lists all requests that are still open. Each tenant's next request shows that
    /// the gateway has dealt with them.
    async fn closing(&mut self) -> eyre::Result<()> {
        self.site.restart().await?;
        // The budgets come from the journal, which can lack the last charges before a kill.
        // The status shows them once the gateway has seen a block.
        let has_budgets = async || Ok(self.site.status().await?["protocolVersion"].as_u64() > Some(0));
        wait_until("the tenants' budgets", has_budgets).await?;
        let kept = self.site.gas_used(&self.site.status().await?);
        for (gas, kept) in self.gas.iter_mut().zip(kept.into_iter().flatten()) {
            ensure!(kept <= *gas, "the restart has raised a tenant's gas from {gas} to {kept}");
            *gas = kept;
        }
        for tenant in [ALICE, BOB] {
            let thing = self.register(tenant, Form { key_in: Some("query"), ..Form::honest(tenant) }, tenant).await?;
            self.act(tenant, thing, Change::Request(InvokeAction)).await?;
        }
        Ok(())
    }
}

async fn run(seed: u64) -> eyre::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut rng = StdRng::seed_from_u64(seed);
    let mut run = Run { site: Site::start(dir.path()).await?, model: Model::default(), gas: [0; TENANTS], reports: 0 };
    run.opening().await?;
    for _ in 0..RANDOM_ACTIONS {
        let Action { actor, thing, change } = run.model.random_action(&mut rng);
        run.act(actor, thing, change).await?;
    }
    run.closing().await
}

#[tokio::test(flavor = "multi_thread")]
async fn long_no_member_uses_the_device_credential_or_budget_of_another_without_consent() -> eyre::Result<()> {
    let seed = std::env::var("SEED").map_or_else(|_| Ok(rand::random()), |seed| seed.parse())?;
    println!("SEED={seed}");
    run(seed).await.wrap_err_with(|| format!("the last action failed; repeat the run with SEED={seed}"))
}

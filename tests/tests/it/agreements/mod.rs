//! Settles agreements end to end, from a device's messages at a broker to the final amounts on chain.
//!
//! North and the retailer are honest, and the auditor is the arbiter and the referee. South names no agent, so it is
//! silent unless a test speaks for it. Periods lie in the past, and many agreements share one network.
mod attacks;
mod confidential;
mod damage;
pub mod deal;
mod fair_pay;
mod handover;
mod life_cycle;
mod market;
mod neighbors;
mod operations;
mod pending;
mod standing;
mod templates;

use crate::private::Steps;
use market::{Market, Visibility::*};

#[tokio::test(flavor = "multi_thread")]
async fn long_four_validators_settle_every_template_and_keep_prices_confidential() -> eyre::Result<()> {
    Steps::in_directory(async |root, steps| {
        let (mut cluster, market) = Market::start(root).await?;
        let market = &market;
        tokio::join!(
            steps.run("every template, public", templates::settle_all(market, Public)),
            steps.run("every template, private", templates::settle_all(market, Private)),
        );
        tokio::join!(
            steps.run("an arrival ends an escrow early", life_cycle::early_end(market)),
            steps.run("a party never consents", life_cycle::no_consent(market)),
            steps.run("a neutral source fails", life_cycle::neutral_source(market)),
            steps.run("a key changes", life_cycle::new_key(market)),
            steps.run("a meter is exchanged", life_cycle::new_meter(market)),
            steps.run("status messages hide a meter's nearest counters", Box::pin(neighbors::run(market))),
            steps.run("the referee replaces an absent arbiter", life_cycle::new_arbiter(market)),
        );
        steps.run("a customer catches up after a restart", Box::pin(operations::restart(market, &mut cluster))).await;
        steps.run("damaged items are fetched again", Box::pin(damage::run(market, &mut cluster))).await;
        steps.run("prices stay confidential", Box::pin(confidential::run(root, market, &mut cluster))).await;
        Ok(())
    })
    .await
}

//! The list of stories. Four of them demonstrate the use cases of the paper.
use crate::{cold_chain, delivery, manufacturing, metering, network::DemoNetwork, shipping, tracking};
use std::time::Instant;

/// A use case that the demo can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Story {
    /// A contract queries a carrier's web service for a price through four gateways
    Shipping,
    /// An escrow pays the supplier when a container reaches the retailer
    Tracking,
    /// A delivery confirmation survives a network outage
    Delivery,
    /// One contract monitors machines from three vendors and stops one that overheats
    Manufacturing,
    /// A truck goes offline while it is warm, and its backlog still costs the carrier a penalty
    ColdChain,
    /// A meter rolls over and reports a false zero, and its bill is still right
    Metering,
}

impl Story {
    /// All stories, in the default order.
    pub(crate) const ALL: [Self; 6] =
        [Self::Shipping, Self::Tracking, Self::Delivery, Self::Manufacturing, Self::ColdChain, Self::Metering];

    const fn title(self) -> &'static str {
        match self {
            Self::Shipping => "Shipping cost: four gateways query a web service for a contract",
            Self::Tracking => "Asset tracking: an escrow pays when the goods arrive",
            Self::Delivery => "Delivery: a confirmation survives a network outage",
            Self::Manufacturing => "Manufacturing: one contract monitors machines from three vendors",
            Self::ColdChain => "Cold chain: a truck goes offline while it is warm",
            Self::Metering => "Metering: an energy community pays a time-of-use tariff",
        }
    }

    /// Runs and narrates the story.
    ///
    /// # Errors
    /// Returns an error if a step fails or the outcome is not the expected one.
    pub(crate) async fn run(self, network: &mut DemoNetwork) -> eyre::Result<()> {
        println!("\n{}", self.title());
        let started = Instant::now();
        match self {
            Self::Shipping => shipping::run(network).await?,
            Self::Tracking => tracking::run(network).await?,
            Self::Delivery => delivery::run(network).await?,
            Self::Manufacturing => manufacturing::run(network).await?,
            Self::ColdChain => cold_chain::run(network).await?,
            Self::Metering => metering::run(network).await?,
        }
        println!("  All checks passed in {:.1} s.", started.elapsed().as_secs_f64());
        Ok(())
    }
}

//! What the machine notices: log lines, metrics, and the view.
use super::view::LocalView;
use crate::metrics;
use alloy_primitives::Address;
use pervade_consensus::{Notice, SilenceReason, Step};
use pervade_rpc::StallStatus;

/// From this difference of clocks on, an operator is warned, milliseconds: proposals are refused at a second ahead.
const CLOCK_SKEW_WARNING_MS: u64 = 500;

/// Name of a step in status and metrics.
fn step_name(step: Step) -> &'static str {
    match step {
        Step::Propose => "propose",
        Step::Prevote => "prevote",
        Step::Precommit => "precommit",
    }
}

/// Why a validator is silent, for people.
pub(super) fn silence(reason: SilenceReason) -> &'static str {
    match reason {
        SilenceReason::HeightForbidden => "its signing record does not know what it signed up to here",
        SilenceReason::LogDamaged => "the log of agreement, consensus/log, is damaged",
        SilenceReason::LogBehindRecord => {
            "the log of agreement, consensus/log, lacks what the signing record stands on"
        }
        SilenceReason::LoggedBlockInvalid => "a block in the log of agreement, consensus/log, is not valid here",
        SilenceReason::KeyInUseElsewhere => "another process signs with its key",
        SilenceReason::SignerAway => "its signer is away",
        SilenceReason::SignerRefused => "its signer refuses",
    }
}

/// What an operator can do when no block is decided. `silence`: why this validator does not sign; `missing`: there are others who
/// are not heard; `is_behind`: peers have later blocks.
fn way_out(silence: Option<SilenceReason>, missing: bool, is_behind: bool) -> &'static str {
    match silence {
        _ if is_behind => {
            "peers have later blocks, so the validators may be well: this node does not get the next one. Its log says why. If no peer \
             has it, stop the node, move data/db away, and start it with --syncmode snap"
        }
        Some(SilenceReason::KeyInUseElsewhere) => {
            "stop the other process that signs with this validator's key, then start this node again"
        }
        Some(SilenceReason::SignerAway) => "start the signer of this validator, or see why this node does not reach it",
        Some(SilenceReason::SignerRefused) => {
            "the signer has signed at this height for another node, or for this one before it lost data/consensus: start that node, or \
             put data/consensus back. If it was started with --silent-through and you know that its key has signed nothing here, stop \
             it, remove its record, and start it once with --silent-through 0"
        }
        Some(_) => {
            "this validator does not vote at this height, since its signing record does not know what its key has signed. If you know \
             that it signed nothing here, stop the node, remove data/consensus, and start it once with --validator.unsigned"
        }
        None if missing => {
            "start the nodes of the missing validators, or see why this node does not reach them. One that lost its data \
             directory does not vote at this height: if its key has signed nothing here, remove its data/consensus and start it \
             once with --validator.unsigned"
        }
        None => "all validators are heard: look in their logs for proposals that they refuse",
    }
}

/// Tells operators. `own` is this node's consensus address.
pub(super) fn notice(notice: &Notice, own: Option<Address>, view: &LocalView) {
    match notice {
        Notice::Round { height, round, proposer, ours } => {
            metrics::round(*height, *round);
            if view.update(|agreement| agreement.silence.ends(*height)) {
                tracing::info!(height, "this validator signs again");
            }
            if *round > 0 {
                tracing::info!(height, round, %proposer, ours, "another round");
            }
        }
        Notice::Timeout { height, round, step } => {
            metrics::timeout(step_name(*step));
            tracing::debug!(height, round, step = step_name(*step), "timeout");
        }
        Notice::MissedTurn { height, round, proposer, in_a_row } => {
            metrics::missed_turn();
            view.update(|agreement| agreement.proposers.entry(*proposer).missed_turns += 1);
            tracing::warn!(height, round, %proposer, in_a_row, "a proposer missed its turn");
        }
        Notice::Decided { elapsed_ms, missing, .. } => {
            let missed = *elapsed_ms > 0 && own.is_some_and(|own| missing.contains(&own));
            metrics::decided(*elapsed_ms, missing.len(), missed);
            let stall = view.update(|agreement| {
                agreement.missed_blocks = agreement.missed_blocks.saturating_add(u64::from(missed));
                agreement.stall.take()
            });
            if let Some(stall) = stall {
                metrics::stalled(0, 1.0);
                tracing::info!(height = stall.height, "blocks are decided again");
            }
        }
        Notice::Stalled { height, round, waited_ms, heard_power, power, missing } => {
            let waited_seconds = waited_ms / 1000;
            let is_behind = view.is_behind();
            let next = view.update(|agreement| {
                let next = way_out(agreement.silence.reason(), !missing.is_empty(), is_behind);
                let (height, heard_power, power, missing) = (*height, *heard_power, *power, missing.clone());
                agreement.stall = Some(StallStatus { height, waited_seconds, heard_power, power, missing, next });
                next
            });
            metrics::stalled(waited_seconds, *heard_power as f64 / (*power).max(1) as f64);
            tracing::warn!(
                height,
                round,
                waited_seconds,
                heard_power,
                power,
                ?missing,
                next,
                "no block is decided: it takes more than two thirds of the power"
            );
        }
        Notice::ClockSkew { height, proposer, offset_ms } => {
            view.update(|agreement| {
                agreement.clock_skew_ms = Some(*offset_ms);
                agreement.proposers.entry(*proposer).clock_skew_ms = Some(*offset_ms);
            });
            metrics::clock_skew(*offset_ms);
            if offset_ms.unsigned_abs() > CLOCK_SKEW_WARNING_MS {
                tracing::warn!(height, %proposer, offset_ms, "the proposer's clock and this host's differ: is NTP running?");
            }
        }
        Notice::LateProposal { height, proposer, late_ms } => {
            metrics::late_proposal();
            tracing::warn!(height, %proposer, late_ms, "a proposal came too late: this host, the proposer or the network is overloaded");
        }
        Notice::InvalidProposal { height, round, block_hash } => {
            metrics::invalid_proposal();
            tracing::warn!(height, round, %block_hash, "an invalid block was proposed");
        }
        Notice::WrongBeneficiary { height, round, block_hash } => {
            metrics::invalid_proposal();
            tracing::warn!(height, round, %block_hash, "a block was proposed whose fees go to another than its proposer");
        }
        Notice::Syncing { height, target } => tracing::debug!(height, target, "fetching blocks"),
        Notice::Silent { height, reason } => {
            // A node that catches up passes many such heights: one line for all of them.
            if view.update(|agreement| agreement.silence.begins(*height, *reason)) {
                tracing::warn!(height, reason = silence(*reason), "this validator does not sign at this height");
            }
        }
        Notice::SecondSignatureRefused { height, round } => {
            tracing::error!(height, round, "refused to sign twice: this validator is silent for this height");
        }
        Notice::SignerRefused { height, round, reason } => {
            // A second node with the same signer hears it at many heights.
            match view.update(|agreement| agreement.silence.reason()) {
                Some(SilenceReason::SignerRefused) => tracing::debug!(height, round, reason, "no signature"),
                _ => tracing::warn!(height, round, reason, "no signature: this validator is silent for this height"),
            }
        }
        Notice::KeyInUseElsewhere { height, round } => {
            tracing::error!(
                height,
                round,
                "another process signs with this validator's key: stop one of the two at once"
            );
        }
        Notice::DecidedBlockInvalid { height, block_hash } => {
            tracing::error!(height, %block_hash, "the network decided a block that is invalid here: update or repair this node");
        }
        Notice::CoreRefused { height, reason } => tracing::warn!(height, reason, "the agreement core refused an input"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_out_is_named_where_it_is_needed() {
        for (silence, missing) in [(None, true), (Some(SilenceReason::HeightForbidden), true)] {
            assert!(way_out(silence, missing, false).contains("--validator.unsigned"));
            assert!(!way_out(silence, missing, true).contains("--validator.unsigned"), "others decide");
        }
        assert!(!way_out(Some(SilenceReason::KeyInUseElsewhere), true, false).contains("--validator.unsigned"));
        assert!(way_out(Some(SilenceReason::SignerRefused), true, false).contains("--silent-through 0"));
        assert!(way_out(None, false, false).contains("all validators are heard"));
    }
}

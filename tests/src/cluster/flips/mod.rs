//! Flips one bit in a stopped validator's files and restarts it. The validator must either be unaffected or report the
//! corrupt file, and it must never double sign.
//!
//! ```text
//!   cluster under load ──► quorum lost at height H + 1 ──► SIGKILL ──► template of the validator's directory
//!   each round: copy the template ──► flip a bit ──► start next to an observer ──► exits: must name the file
//!                                                         │ keeps running
//!                                                         ├─► must serve the same data as before
//!                                                         └─► must not contradict its earlier signatures
//! ```
//! The template validator is killed at a height at which it has already voted. A copy that has lost track of that vote
//! would vote again after a timeout.
mod files;
mod observer;
mod template;

use super::progress::Progress;
use crate::harness::RunningNode;
use eyre::WrapErr;
use files::{FileKind, Flip, KINDS, copy_dir, flip_one_bit};
use rand::{SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeMap,
    fmt,
    path::Path,
    time::{Duration, Instant},
};
use template::Template;

/// The time to wait for a node that may have lost its sign state. It covers the empty block period, the proposal
/// timeout and a vote.
const SIGNATURE_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which the observer is polled.
const POLL: Duration = Duration::from_millis(20);
/// The number of rounds between progress lines.
const PROGRESS_ROUNDS: usize = 20;

/// The effect of a bit flip on the validator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FlipOutcome {
    /// The node serves the same data and does not contradict its earlier signatures.
    Harmless,
    /// The node failed to start, with an error that identifies the file.
    RejectedAtStart,
    /// The node detected the corruption when it read the data, and its log identifies the file.
    DetectedInUse,
    /// The node mishandled the corruption.
    Failed {
        /// A description of the failure, with the end of the node's log.
        reason: String,
    },
}

/// The outcome counts for one kind of file.
#[derive(Debug, Clone, Copy, Default)]
pub struct FlipTally {
    /// The number of [`FlipOutcome::Harmless`] outcomes.
    pub harmless: usize,
    /// The number of [`FlipOutcome::RejectedAtStart`] outcomes.
    pub rejected: usize,
    /// The number of [`FlipOutcome::DetectedInUse`] outcomes.
    pub detected: usize,
    /// The number of [`FlipOutcome::Failed`] outcomes.
    pub failed: usize,
}

/// The results of the `flips` scenario.
#[derive(Debug, Clone, Default)]
pub struct FlipReport {
    /// The outcome counts by kind of file. Kinds without any file are omitted.
    pub kinds: BTreeMap<&'static str, FlipTally>,
    /// Descriptions of the failures, including the file and bit.
    pub failures: Vec<String>,
}

/// Flips one bit in each of `rounds` copies of a validator's directory. The rounds cycle through the kinds of files,
/// and `seed` selects the bits.
///
/// # Errors
/// Returns an error if the harness fails. Misbehavior of the validator is recorded in the report instead.
pub async fn flips(dir: &Path, rounds: usize, seed: u64) -> eyre::Result<FlipReport> {
    let progress = Progress::start("flips");
    let template = Template::make(&dir.join("cluster")).await?;
    let mut random = StdRng::seed_from_u64(seed);
    let mut report = FlipReport::default();
    let kinds: Vec<&FileKind> = KINDS.iter().filter(|kind| kind.has_files(&template.node_dir)).collect();
    for (round, kind) in (0..rounds).zip(kinds.iter().cycle()) {
        let node_dir = dir.join("copy");
        copy_dir(&template.node_dir, &node_dir)?;
        let flip = flip_one_bit(kind, &node_dir, &mut random)?;
        let outcome =
            run_corrupted(&template, &node_dir, kind, &flip).await.wrap_err_with(|| format!("round {round}"))?;
        let tally = report.kinds.entry(kind.name).or_default();
        match &outcome {
            FlipOutcome::Harmless => tally.harmless += 1,
            FlipOutcome::RejectedAtStart => tally.rejected += 1,
            FlipOutcome::DetectedInUse => tally.detected += 1,
            FlipOutcome::Failed { reason } => {
                tally.failed += 1;
                report.failures.push(format!("round {round}, {flip}: {reason}"));
            }
        }
        std::fs::remove_dir_all(&node_dir)?;
        if (round + 1) % PROGRESS_ROUNDS == 0 || round + 1 == rounds {
            progress.print(format_args!("{} of {rounds} rounds, {} failures", round + 1, report.failures.len()));
        }
    }
    Ok(report)
}

async fn run_corrupted(
    template: &Template,
    node_dir: &Path,
    kind: &FileKind,
    flip: &Flip,
) -> eyre::Result<FlipOutcome> {
    template.observer.clear();
    let mut node = match RunningNode::start(&template.options(node_dir)).await {
        Ok(node) => node,
        Err(error) => return Ok(classify_failed_start(&format!("{error:#}"), kind, flip)),
    };
    let mut mismatch = template.compare(&node.rpc).await;
    if mismatch.is_none() {
        wait_for_signatures(template, kind).await;
    }
    // The node may have exited in the meantime. In that case its log contains the reason.
    let exited = !node.is_running();
    if !exited {
        node.kill()?;
    }
    let log = node.log();
    if let Some(second) = template.observer.conflicting_signature(&template.signed) {
        return Ok(FlipOutcome::Failed { reason: format!("the node double signed: {second}") });
    }
    if log.contains("panicked") {
        return Ok(FlipOutcome::Failed { reason: format!("the node panicked:\n{}", node.log_tail()) });
    }
    if exited && mismatch.is_none() {
        mismatch = Some(template::ResponseMismatch::NoResponse { reason: "the node exited".into() });
    }
    Ok(match mismatch {
        None => FlipOutcome::Harmless,
        Some(template::ResponseMismatch::NoResponse { .. }) if kind.is_named(flip, &log) => FlipOutcome::DetectedInUse,
        Some(mismatch) => FlipOutcome::Failed { reason: format!("{mismatch}:\n{}", node.log_tail()) },
    })
}

/// Classifies a failed start, which is acceptable only if the error identifies the corrupt file.
fn classify_failed_start(message: &str, kind: &FileKind, flip: &Flip) -> FlipOutcome {
    let failed = |reason: &str| FlipOutcome::Failed { reason: format!("{reason}:\n{message}") };
    // The first line has the paths of the program and its log, which must not count as naming the file.
    let log = message.split_once('\n').map_or("", |(_, log)| log);
    if message.contains("panicked") {
        failed("the node panicked")
    } else if !message.contains("has exited (exit status") {
        failed("the node neither started nor exited")
    } else if !kind.is_named(flip, log) {
        failed("the error does not identify the file")
    } else {
        FlipOutcome::RejectedAtStart
    }
}

/// Waits for the node to sign. A node with intact state rebroadcasts its signatures immediately. One that lost its sign
/// state takes longer, so the full timeout applies to the files that hold signatures.
async fn wait_for_signatures(template: &Template, kind: &FileKind) {
    let started_at = Instant::now();
    while started_at.elapsed() < SIGNATURE_TIMEOUT && (kind.holds_signatures || !template.observer.has_signatures()) {
        tokio::time::sleep(POLL).await;
    }
}

impl fmt::Display for FlipReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| file | bits | harmless | rejected at start | detected in use | failed |")?;
        write!(f, "|---|---|---|---|---|---|")?;
        for (name, FlipTally { harmless, rejected, detected, failed }) in &self.kinds {
            let bits = harmless + rejected + detected + failed;
            write!(f, "\n| {name} | {bits} | {harmless} | {rejected} | {detected} | {failed} |")?;
        }
        for failure in &self.failures {
            write!(f, "\n\n{failure}")?;
        }
        Ok(())
    }
}

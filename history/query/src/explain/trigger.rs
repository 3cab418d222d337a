//! The stages from the chain to a trigger's contract.
use super::{
    PathBuilder, count, failed_call,
    matching::{Matcher, needs_readings},
    newest, problem,
    thing::Device,
};
use crate::{
    HistoryError, HistoryStores,
    census::{base_fee, few_funded_calls, is_priced_out},
    private::latest_state,
    triggers::triggers_on,
};
use alloy_primitives::{B256, U256};
use pervade_contracts::IThings::{
    ActionFailed, DeliveryState, FiringKind, SuspensionReason, Trigger, TriggerCreated, TriggerKind, TriggerStatus,
    TriggerSuspended, Triggered, triggerOfReturn,
};
use pervade_evm_ext::{canonical::value_json, things};
use pervade_rpc_types::{ExplainedTrigger, Part, Sentence, StageProblem, sentence};
use pervade_semantics::write_rfc3339;
use pervade_storage::ObservationRecord;
use std::collections::BTreeSet;

/// The number of a thing's newest triggers that are examined.
const TRIGGERS_MAX: usize = 16;
/// The number of newest calls that are examined, for all triggers together.
const CALLS_MAX: usize = 64;
/// The number of a trigger's newest firings among which the failed ones are searched.
const FIRINGS_SEARCHED: u64 = 4_096;
/// The number of failed firings that a command in a remedy names.
const FIRINGS_NAMED: usize = 8;
/// The symbols of `IThings.Comparison`.
const COMPARISONS: [&str; 6] = ["<", "<=", "==", "!=", ">=", ">"];
/// The stages, and what each counts.
const STAGES: [(&str, &str); 3] =
    [("matched", "of those readings"), ("fired", "times"), ("delivered", "of the recent firings")];

/// A trigger's result in one stage.
#[derive(Default)]
struct Finding {
    count: Option<u64>,
    fault: Option<StageProblem>,
    /// The reason why nothing has happened although nothing may be wrong.
    idle: Option<StageProblem>,
}

struct Watch {
    id: U256,
    state: triggerOfReturn,
    delivery: DeliveryState,
    /// The numbers of the recent firings that have failed and can be retried, the oldest first.
    failed: Vec<u64>,
    /// The device of a private trigger.
    tag: Option<B256>,
    /// The member that reports the firings of a private trigger.
    reporter: Option<u32>,
}

pub(super) fn explain(path: &mut PathBuilder<'_>, id: U256) -> Result<(), HistoryError> {
    let stores = path.stores;
    let watch =
        Watch::load(stores, id)?.ok_or_else(|| HistoryError::argument(0, format!("trigger {id} does not exist")))?;
    let config = &watch.state.trigger;
    let mut device = Device::load(path, watch.tag.unwrap_or(config.thing))?;
    if device.is_none() && watch.tag.is_some() {
        path.note("this node shows no message of the trigger's device, so the first stages are those of its fleet");
        if let Some(fleet) = Device::load(path, config.thing)? {
            fleet.explain(path, false)?;
        }
    }
    device.take_if(|_| matches!(config.kind, TriggerKind::AtTime | TriggerKind::Every));
    if let Some(device) = &device {
        device.explain(path, needs_readings(config))?;
    }
    if !config.otherThing.is_zero() {
        path.note(sentence!("the trigger also depends on thing {}", config.otherThing));
    }
    let matcher = device.as_ref().map(|device| Matcher::new(stores, device)).transpose()?;
    let calls = newest::<Triggered>(stores, &[&[id.into()]], CALLS_MAX)?;
    let findings = watch.examine(stores, matcher.as_ref(), &calls)?;
    watch.report(path, &findings, &calls)?;
    for ((name, counted), Finding { count, fault, idle }) in STAGES.into_iter().zip(findings) {
        path.stage(name, count, counted, fault.or(idle.filter(|_| !path.has_failed())));
    }
    Ok(())
}

/// Adds the stages of the triggers that watch a device and have not ended.
pub(super) fn explain_all(path: &mut PathBuilder<'_>, device: &Device) -> Result<(), HistoryError> {
    let stores = path.stores;
    let mut totals = <[Finding; 3]>::default();
    let watches = Watch::newest_on(stores, device)?;
    if watches.is_empty() {
        path.note("no trigger on it was found; `pervade thing alarm` creates one");
        return Ok(());
    }
    let matcher = Matcher::new(stores, device)?;
    let calls_max = CALLS_MAX / watches.len();

    for watch in &watches {
        let calls = newest::<Triggered>(stores, &[&[watch.id.into()]], calls_max)?;
        let findings = watch.examine(stores, Some(&matcher), &calls)?;
        watch.report(path, &findings, &calls)?;
        for (index, (total, finding)) in totals.iter_mut().zip(findings).enumerate() {
            // Several triggers can match the same reading.
            total.count = [total.count, finding.count].into_iter().flatten().reduce(if index == 0 {
                u64::max
            } else {
                u64::saturating_add
            });
            // A stage has room for one problem, so the others become notes.
            let is_first = finding.fault.is_some() && total.fault.is_none();
            let Some(found) = finding.fault.or(finding.idle) else { continue };
            match is_first {
                true => total.fault = problem(watch.labeled(&found.reason_parts), found.fix_parts),
                false => path.note(watch.labeled(&found.reason_parts)),
            }
        }
    }

    STAGES
        .into_iter()
        .zip(totals)
        .for_each(|((name, counted), total)| path.stage(name, total.count, counted, total.fault));
    let ids = Vec::from_iter(watches.iter().map(|watch| watch.id.to_string()));
    path.note(format!("triggers examined: {}", ids.join(", ")));
    Ok(())
}

impl Watch {
    fn load(stores: &HistoryStores, id: U256) -> Result<Option<Self>, HistoryError> {
        let view = stores.storage().latest_view();
        let Some(state) = things::trigger(stores.spec(), &view, view.number(), id)? else { return Ok(None) };
        let Some((delivery, failed)) = things::delivery(stores.spec(), &view, view.number(), id, FIRINGS_SEARCHED)?
        else {
            return Ok(None);
        };
        let private = latest_state(stores).trigger(id)?;
        let reporter = private.as_ref().map(|it| it.reporting.reporter);
        Ok(Some(Self {
            id,
            state,
            delivery,
            failed,
            tag: private.map(|it| it.reporting.device).filter(|it| !it.is_zero()),
            reporter,
        }))
    }

    /// Returns the newest triggers whose first thing is a device or its fleet, and that have not ended.
    fn newest_on(stores: &HistoryStores, device: &Device) -> Result<Vec<Self>, HistoryError> {
        let mut ids = BTreeSet::new();
        for name in BTreeSet::from([device.thing.thing, device.source()]) {
            let live = triggers_on(stores, name)?;
            ids.extend(live.into_iter().filter(|(_, state)| state.trigger.thing == name).map(|(id, _)| id));
        }

        let is_of_another =
            |watch: &Self| device.thing.fleet.is_some() && watch.tag.is_some_and(|tag| tag != device.thing.thing);
        let mut watches = Vec::new();
        for id in ids.into_iter().rev() {
            watches.extend(Self::load(stores, id)?.filter(|watch| !is_of_another(watch)));
            if watches.len() == TRIGGERS_MAX {
                break;
            }
        }
        Ok(watches)
    }

    fn labeled(&self, finding: &Sentence) -> Sentence {
        sentence!("trigger {}: {}", self.id.to_string(), finding)
    }

    /// Lists the trigger with its faults. Warns of what its newest calls show to be lost, and of low funds.
    fn report(
        &self,
        path: &mut PathBuilder<'_>,
        findings: &[Finding],
        calls: &[(u64, Triggered)],
    ) -> Result<(), HistoryError> {
        let stores = path.stores;
        // A resumption without missed messages has only delayed the firings.
        let notable =
            calls.iter().filter(|(_, call)| call.firing.kind != FiringKind::Resumed || !call.firing.value.is_zero());
        let kinds = notable.map(|(block, call)| match call.firing.dropped {
            0 => (*block, call.firing.kind),
            _ => (*block, FiringKind::Dropped),
        });
        let advice = match self.delivery.wholeMessages {
            true => "a contract that waits for missing numbers needs the device to send those messages again",
            false => "look for a missed excursion or meeting with `pervade thing history`",
        };
        let interrupted = interruption(kinds).map(|cause| sentence!("{}; {}", cause, advice));

        let warnings =
            Vec::from_iter([interrupted, self.earlier_failures(calls), self.low_funds(stores)?].into_iter().flatten());
        for warning in &warnings {
            path.warn(self.labeled(warning));
        }
        let warnings = warnings.iter().map(Sentence::to_string).collect();

        let problems = findings.iter().filter_map(|finding| finding.fault.clone()).collect();
        path.found.triggers.push(ExplainedTrigger { id: self.id, problems, warnings });
        Ok(())
    }

    /// Describes the funds of an active trigger's contract, if they pay for only a few more calls.
    fn low_funds(&self, stores: &HistoryStores) -> Result<Option<Sentence>, HistoryError> {
        if self.state.status != TriggerStatus::Active {
            return Ok(None);
        }
        let owner = self.state.owner;
        let resume = format!("run `pervade thing resume {} --value AMOUNT`", self.id);
        if !self.delivery.debt.is_zero() {
            return Ok(Some(sentence!("{} is out of funds, and {}; {}", owner, self.credit(), resume)));
        }
        Ok(few_funded_calls(stores, self.id, &self.state)?.map(|calls| {
            sentence!(
                "{} is low on funds, which cover {} more of its calls at their gas limit before it is suspended; {}",
                owner,
                count(calls),
                resume
            )
        }))
    }

    /// Says how long the trigger is evaluated without funds.
    fn credit(&self) -> Sentence {
        match self.delivery.creditUntil {
            0 => "its readings are still evaluated".into(),
            until => {
                let until = Part::time(until, write_rfc3339(until.saturating_mul(1_000)));
                sentence!("its readings are evaluated on credit until {}", until)
            }
        }
    }

    /// Returns the command that retries or skips the oldest failed firings.
    fn command(&self, name: &str) -> String {
        let numbers = Vec::from_iter(self.failed.iter().take(FIRINGS_NAMED).map(u64::to_string));
        let numbers = if numbers.is_empty() { "FIRING".into() } else { numbers.join(" ") };
        format!("`pervade thing {name} {} {numbers}`", self.id)
    }

    /// Says what to do about an action that has failed.
    fn remedy(&self) -> String {
        let (retry, skip) = (self.command("retry"), self.command("skip"));
        if self.delivery.wholeMessages && self.delivery.failed > 0 {
            return format!(
                "remove the cause, such as a lack of money, and wait or run {retry}; only if the contract can do without \
                 the message for good, run {skip}"
            );
        }
        let Trigger { action, actionGas, .. } = &self.state.trigger;
        let check = format!("correct the contract, or check the selector {action} and the actionGas of {actionGas}");
        if self.delivery.failed > 0 { format!("{check}, and then run {retry} or {skip}") } else { check }
    }

    /// Describes the failed firings among calls that have the newest first. The stage `delivered` reports the very newest.
    fn earlier_failures(&self, calls: &[(u64, Triggered)]) -> Option<Sentence> {
        let firings = Vec::from_iter(calls.iter().filter(|(_, call)| call.firing.number != 0));
        let newest = firings.first()?.1.firing.number;
        // Each number counts once, by the outcome of its last call.
        let mut seen = BTreeSet::from([newest]);
        let failed =
            Vec::from_iter(firings.into_iter().filter(|(_, call)| seen.insert(call.firing.number) && !call.succeeded));
        let (block, call) = failed.first()?;
        let remedy = match self.failed.contains(&call.firing.number) {
            true => format!("run {}", self.command("retry")),
            false => "it is not repeated, so find its reading with `pervade thing history`".into(),
        };
        Some(sentence!(
            "its action has failed for {} of the earlier firings, last for number {} in block {}; {}",
            failed.len(),
            call.firing.number,
            block,
            remedy
        ))
    }

    fn examine(
        &self,
        stores: &HistoryStores,
        matcher: Option<&Matcher<'_>>,
        calls: &[(u64, Triggered)],
    ) -> Result<[Finding; 3], HistoryError> {
        let config = &self.state.trigger;
        let firings = self.state.firings;
        let created = newest::<TriggerCreated>(stores, &[&[self.id.into()]], 1)?.pop().map_or(0, |(block, _)| block);
        let continuations = matcher.map(|matcher| matcher.continuations(config)).transpose()?.unwrap_or_default();
        let (readings, idle) =
            matcher.map(|matcher| matcher.filter(config, &continuations, created)).unwrap_or_default();
        let fault = self.inactivity(stores)?.or_else(|| matcher?.mistake(config, &continuations));
        let is_waiting = firings == 0 && fault.is_none() && idle.is_none();
        let matched = Finding {
            count: readings.as_ref().map(|all| all.len() as u64),
            fault,
            idle: idle.filter(|_| needs_readings(config)),
        };
        let fix = match self.reporter {
            Some(id) => format!("if it should have fired, run `pervade private status` on a node of member {id}"),
            None => "if it should have fired, check its limit, exponent, duration and times".into(),
        };
        let idle = problem(unmet(config, &readings.unwrap_or_default()), fix).filter(|_| is_waiting);
        Ok([matched, Finding { count: Some(firings), fault: None, idle }, self.delivery(stores, calls)?])
    }

    /// Returns the reason why the trigger evaluates nothing.
    fn inactivity(&self, stores: &HistoryStores) -> Result<Option<StageProblem>, HistoryError> {
        let triggerOfReturn { owner, status, firings, trigger, .. } = &self.state;
        let is_complete =
            *firings > 0 && (*firings == u64::from(trigger.maxFirings) || matches!(trigger.kind, TriggerKind::AtTime));
        let resume = format!("pervade thing resume {}", self.id);
        Ok(match status {
            _ if self.delivery.evaluates => None,
            TriggerStatus::Ended if is_complete => None,
            TriggerStatus::Ended => {
                problem("it was deleted, or its thing was retired or transferred", "create a new trigger")
            }
            TriggerStatus::Suspended => {
                match newest::<TriggerSuspended>(stores, &[&[self.id.into()]], 1)?.pop().map(|(_, it)| it.reason) {
                    Some(SuspensionReason::NotAuthorized) => problem(
                        sentence!(
                            "it is suspended, because {} has no watch grant or may not run scheduled calls",
                            owner
                        ),
                        format!("run `pervade thing grant`, and then `{resume}`"),
                    ),
                    Some(_) => problem(
                        sentence!("it is suspended, because {} is out of funds or quota", owner),
                        format!("run `{resume} --value AMOUNT`"),
                    ),
                    None => problem(
                        "it is suspended",
                        format!("give its contract a watch grant, and run `{resume} --value AMOUNT`"),
                    ),
                }
            }
            _ => None,
        })
    }

    fn delivery(&self, stores: &HistoryStores, calls: &[(u64, Triggered)]) -> Result<Finding, HistoryError> {
        let id = [B256::from(self.id)];
        let calls = Vec::from_iter(calls.iter().filter(|(_, call)| call.firing.number != 0));
        let DeliveryState { failed, blocked, queued, .. } = self.delivery;

        let fault = if self.delivery.paused && self.delivery.evaluates {
            problem(
                sentence!(
                    "{} calls wait, because {} is out of funds; {}",
                    count(queued),
                    self.state.owner,
                    self.credit()
                ),
                format!("run `pervade thing resume {} --value AMOUNT`", self.id),
            )
        } else if is_priced_out(stores, &self.state) {
            let base_fee = Part::number(base_fee(stores), "wei");
            problem(
                sentence!("its calls are postponed, because the base fee of {} exceeds its maxFeePerGas", base_fee),
                "wait for the fee to fall, or create the trigger again with a higher cap",
            )
        } else if (failed > 0 || calls.first().is_some_and(|(_, call)| !call.succeeded))
            && let Some((block, failure)) = newest::<ActionFailed>(stores, &[&id], 1)?.pop()
        {
            let mut reason = sentence!("in block {}, its action {}", block, failed_call(&failure.output));
            if blocked > 0 {
                reason.push(sentence!("; {} messages wait for it to succeed", count(blocked)));
            } else if failed > 0 {
                reason.push(sentence!("; {} failed firings wait for a retry", count(failed)));
            }
            problem(reason, self.remedy())
        } else {
            None
        };
        let idle = problem(sentence!("{} calls are queued", count(self.state.pending_)), "wait for the next blocks");
        let delivered = calls.iter().filter(|(_, call)| call.succeeded).count() as u64;
        Ok(Finding { count: Some(delivered), fault, idle: idle.filter(|_| self.state.pending_ > 0) })
    }
}

/// Describes the first interruption among calls, each of which is given with its block number.
fn interruption(calls: impl IntoIterator<Item = (u64, FiringKind)>) -> Option<String> {
    calls.into_iter().find_map(|(block, kind)| {
        let cause = match kind {
            FiringKind::Backlog => "some readings were too late or too inaccurate to evaluate",
            FiringKind::Skipped => "it has skipped messages",
            FiringKind::Dropped => "it has dropped firings",
            FiringKind::Resumed => "it was suspended for a time",
            _ => return None,
        };
        Some(format!("{cause}, as it reported in block {block}"))
    })
}

/// Describes a condition that has not fired, next to the readings that it has seen.
fn unmet(config: &Trigger, readings: &[&ObservationRecord]) -> Sentence {
    let values = || readings.iter().filter_map(|reading| value_json(reading).parse::<f64>().ok());
    let has_limit = matches!(config.kind, TriggerKind::Threshold | TriggerKind::Sustained);
    match (readings.first(), values().reduce(f64::min).zip(values().reduce(f64::max))) {
        (Some(ObservationRecord { unit, .. }), Some((low, high))) if has_limit => {
            let comparison = COMPARISONS.get(config.comparison as usize).unwrap_or(&"?");
            let limit = format!("{}e{}", config.threshold, config.exponent).parse().unwrap_or(f64::NAN);
            sentence!(
                "it waits for values {} {}, and the readings range from {} to {}",
                comparison,
                Part::number(limit, unit),
                Part::number(low, ""),
                Part::number(high, "")
            )
        }
        _ => "its condition has not been met".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interruption_is_reported_despite_a_newer_firing() {
        assert!(interruption([(9, FiringKind::Triggered), (8, FiringKind::Reconfigured)]).is_none());
        for kind in [FiringKind::Backlog, FiringKind::Skipped, FiringKind::Dropped, FiringKind::Resumed] {
            let found = interruption([(9, FiringKind::Triggered), (8, kind)]).unwrap();
            assert!(found.ends_with("in block 8"), "{found}");
        }
    }
}

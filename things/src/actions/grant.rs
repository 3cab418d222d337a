//! Grants, changes and revokes access, together with what the chain leaves undone: the grants on a fleet's single
//! devices, and suspended triggers.
use crate::{
    chain::Result,
    grants,
    plan::{Plan, failure, has_devices, time, transaction},
};
use alloy_primitives::{Address, B256, U256};
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::IThings::{self, TriggerStatus, triggerOfReturn};
use pervade_evm_ext::things::GrantRecord;
use pervade_history::triggers::{triggers_on, triggers_within};
use pervade_rpc_types::{GrantChange, GrantOperation, Part, RegisteredThing, Sentence, sentence};
use pervade_storage::StateReader;
use std::collections::BTreeMap;

const WATCH: u8 = GrantOperation::Watch.bit();
const COMMANDS: u8 = GrantOperation::Write.bit() | GrantOperation::Invoke.bit();
/// The longest binding grant that needs no second look, in seconds. A longer one is more likely a mistyped year.
const BINDING_SECONDS_MAX: u64 = 5 * 366 * 86_400;
/// The number of grants on single devices, and of triggers, that one action has a transaction for.
const TRANSACTIONS_MAX: usize = 200;
/// The number of devices that an objection names.
const NAMED_DEVICES_MAX: usize = 5;

pub(super) fn prepare(plan: &mut Plan<'_>, request: &GrantChange) -> Result<()> {
    let Some(thing) = plan.owned(request.thing)? else { return Ok(()) };
    let consumer = request.consumer;
    if thing.private && thing.fleet.is_some() {
        plan.refuse(
            "private-device",
            sentence!("A device of a private fleet has the grants of its fleet; name the fleet."),
        );
        return Ok(());
    }

    // A device without a grant of its own has its fleet's.
    let mut earlier = plan.chain.own_grant(thing.thing, consumer)?;
    if let (None, Some(fleet)) = (earlier, thing.fleet) {
        earlier = plan.chain.own_grant(fleet, consumer)?;
    }
    let earlier = earlier.filter(|earlier| earlier.operations != 0);
    let in_force = earlier.filter(|earlier| earlier.expiry >= plan.chain.now);
    let new = terms(request, earlier, in_force);

    if new.operations == 0 {
        return revoke(plan, &thing, consumer);
    }
    check_terms(plan, request, new)?;
    if thing.private {
        check_secrecy(plan, new.operations);
    }
    if let Some(earlier) = in_force {
        check_losses(plan, &thing, consumer, earlier, new)?;
    }
    if has_devices(&thing) && !thing.private {
        check_exceptions(plan, thing.thing, consumer, new.operations)?;
    }

    let until =
        if new.expiry == u64::MAX { sentence!("without an end") } else { sentence!("until {}", time(new.expiry)) };
    let target = if has_devices(&thing) { "every device of this fleet" } else { "this device" };
    plan.effect(sentence!("{} may {} {}, {}.", consumer, names(new.operations), target, until));
    send(plan, request, new);
    if new.operations & WATCH != 0 && new.expiry >= plan.chain.now && !plan.is_refused() {
        resume_triggers(plan, &thing, consumer)?;
    }
    Ok(())
}

/// Returns the grant that a request leads to.
fn terms(request: &GrantChange, earlier: Option<GrantRecord>, in_force: Option<GrantRecord>) -> GrantRecord {
    let extended = in_force.filter(|_| request.extends);
    let named = request.operations.iter().fold(0, |bits, operation| bits | operation.bit());
    let kept_expiry = earlier.filter(|_| request.keeps_expiry).or(extended).map(|kept| kept.expiry);
    let expiry = request.until.map(|until| until.to::<u64>()).or(kept_expiry).unwrap_or(u64::MAX);
    GrantRecord {
        operations: named | extended.map_or(0, |kept| kept.operations),
        expiry,
        binding_expiry: if request.is_binding { expiry } else { 0 },
        version: request.service_version.map(u64::from).or(extended.map(|kept| kept.version)).unwrap_or_default(),
    }
}

fn names(operations: u8) -> String {
    Vec::from_iter(GrantOperation::of_bits(operations).into_iter().map(GrantOperation::name)).join(", ")
}

fn check_terms(plan: &mut Plan<'_>, request: &GrantChange, new: GrantRecord) -> Result<()> {
    let consumer = request.consumer;
    let now = plan.chain.now;
    if consumer.is_zero() {
        plan.refuse(
            "zero-address",
            sentence!("Nothing can use a grant to the zero address. Enter the contract's address."),
        );
    } else if plan
        .chain
        .view
        .account(&consumer)?
        .is_none_or(|account| account.code_hash == alloy_primitives::KECCAK256_EMPTY)
    {
        plan.note(
            "no-contract",
            sentence!("There is no contract at {}, and only contracts can use a grant.", consumer),
        );
    }

    if request.keeps_expiry && request.until.is_none() && new.expiry != u64::MAX {
        let hint = Part::hint("; to change it, use `pervade thing grant`");
        plan.note("keeps-expiry", sentence!("The grant keeps its expiry, {}{}.", time(new.expiry), hint));
    } else if new.expiry < now {
        plan.refuse(
            "expired",
            sentence!("The grant would have ended on {}. Choose a time in the future.", time(new.expiry)),
        );
    }

    if !request.is_binding {
        return Ok(());
    }
    if request.until.is_none() || new.operations & WATCH == 0 || new.version != 0 {
        let message = sentence!("A binding grant needs an end and the operation watch, and cannot be for one version.");
        plan.refuse("invalid-binding", message);
    } else if new.expiry > now.saturating_add(BINDING_SECONDS_MAX) {
        let years = Part::number((new.expiry - now) / (365 * 86_400), "");
        let message = sentence!("This binds you for {} years, and only the contract can release you earlier.", years);
        plan.warn("long-binding", message);
    }
    Ok(())
}

/// Objects to operations with which a contract can publish something about a private stream.
fn check_secrecy(plan: &mut Plan<'_>, operations: u8) {
    let hint = Part::hint(" Pass --reveal if you trust the contract's code.");
    if operations & WATCH != 0 {
        let message = sentence!(
            "It is private, but a contract that may watch it can find out the readings of all its devices with triggers, \
             which your node reports to every member at your cost.{}{}",
            Part::hint(" To reveal only one limit, use `pervade thing alarm`."),
            hint
        );
        plan.warn("reveals", message);
    }
    if operations & COMMANDS != 0 {
        let message = sentence!(
            "It is private, but every member can read the commands that a contract sends to it, with their data.{}",
            hint
        );
        plan.warn("reveals", message);
    }
}

/// Points out what a consumer loses because the new grant replaces one that is in force.
fn check_losses(
    plan: &mut Plan<'_>,
    thing: &RegisteredThing,
    consumer: Address,
    earlier: GrantRecord,
    new: GrantRecord,
) -> Result<()> {
    if earlier.version != 0 && new.version == 0 {
        plan.note(
            "all-versions",
            sentence!("The grant was for version {} only, and now outlasts upgrades.", earlier.version),
        );
    }
    let lost = earlier.operations & !new.operations;
    if lost == 0 {
        return Ok(());
    }

    let both = names(new.operations | lost).replace(' ', "");
    let hint = Part::hint(format!("; to allow both old and new, run `pervade thing grant` with --operations {both}"));
    let mut stopped = Vec::new();
    if lost & WATCH != 0 {
        for (id, state) in triggers_of(plan, thing, consumer, TriggerStatus::Active)? {
            // A device's own grant outlasts a change on its fleet.
            let watched = state.trigger.thing;
            let is_on_device = watched != thing.thing && plan.chain.fleet_of(watched)? == Some(thing.thing);
            if !is_on_device || plan.chain.own_grant(watched, consumer)?.is_none() {
                stopped.push(id.to_string());
            }
        }
    }
    if stopped.is_empty() {
        plan.note("loses-operations", sentence!("{} loses {}{}.", consumer, names(lost), hint));
        return Ok(());
    }
    let message = sentence!(
        "{} loses {}, so its triggers stop watching this thing and raise no more alarms: {}{}.",
        consumer,
        names(lost),
        numbers(&stopped),
        hint
    );
    plan.warn("stops-triggers", message);
    Ok(())
}

fn numbers(triggers: &[String]) -> Sentence {
    sentence!("{} {}", if triggers.len() == 1 { "trigger" } else { "triggers" }, triggers.join(", "))
}

/// Returns a consumer's triggers with a status that watch a thing, its devices or its fleet.
fn triggers_of(
    plan: &Plan<'_>,
    thing: &RegisteredThing,
    consumer: Address,
    status: TriggerStatus,
) -> Result<BTreeMap<U256, triggerOfReturn>> {
    let stores = plan.chain.node.stores;
    let mut all = triggers_within(stores, thing.thing)?;
    if let Some(fleet) = thing.fleet {
        all.extend(triggers_on(stores, fleet)?);
    }
    all.retain(|_, state| state.owner == consumer && state.status == status);
    Ok(all)
}

/// Points out the devices on which a consumer has other operations than on their fleet.
fn check_exceptions(plan: &mut Plan<'_>, fleet: B256, consumer: Address, operations: u8) -> Result<()> {
    let now = plan.chain.now;
    let mut exceptions = Vec::new();
    for (device, own) in grants::on_devices(&plan.chain, fleet, consumer)? {
        let allowed = if own.expiry >= now { own.operations } else { 0 };
        if allowed != operations {
            exceptions.push((device, allowed));
        }
    }

    for (device, allowed) in exceptions.iter().take(NAMED_DEVICES_MAX).copied() {
        let access = if allowed == 0 { "gets no access".to_owned() } else { format!("keeps {}", names(allowed)) };
        let message = sentence!(
            "{} {} on {}, because that device has a grant of its own. Change it there.",
            consumer,
            access,
            device_name(plan, device)?
        );
        plan.note("device-grant", message);
    }
    if let Some(more @ 1..) = exceptions.len().checked_sub(NAMED_DEVICES_MAX) {
        plan.note("device-grant", sentence!("{} more devices have grants of their own.", Part::number(more, "")));
    }
    Ok(())
}

fn device_name(plan: &Plan<'_>, device: B256) -> Result<Part> {
    Ok(plan.chain.thing(device)?.map_or_else(|| Part::hex(device), |found| Part::text(found.id)))
}

fn send(plan: &mut Plan<'_>, request: &GrantChange, new: GrantRecord) {
    let GrantChange { thing, consumer, .. } = *request;
    let GrantRecord { operations, expiry, .. } = new;
    if request.is_binding {
        plan.effect(sentence!(
            "The grant is binding: until then, you cannot revoke it, or change, transfer or remove the thing."
        ));
        plan.send("Grant binding access", &IThings::grantBindingCall { thing, consumer, operations, expiry });
    } else if new.version != 0 || request.service_version.is_some() {
        let version = u32::try_from(new.version).unwrap_or(u32::MAX);
        plan.effect(sentence!("The grant is for version {} of the service, and ends with its next upgrade.", version));
        plan.send("Grant access", &IThings::grantVersionCall { thing, consumer, operations, expiry, version });
    } else {
        plan.send("Grant access", &IThings::grantCall { thing, consumer, operations, expiry });
    }
}

/// Resumes the consumer's suspended triggers that the chain lets run again once it has the grant.
fn resume_triggers(plan: &mut Plan<'_>, thing: &RegisteredThing, consumer: Address) -> Result<()> {
    let suspended = triggers_of(plan, thing, consumer, TriggerStatus::Suspended)?;
    if suspended.is_empty() {
        return Ok(());
    }
    let resume =
        |id: &U256| transaction("Resume a trigger", THINGS_ADDRESS, &IThings::resumeTriggerCall { triggerId: *id });
    let calls: Vec<_> = suspended.keys().take(TRANSACTIONS_MAX).map(resume).collect();
    let earlier = &plan.result.action.transactions;
    let outcomes = plan.chain.simulate(plan.account, &Vec::from_iter(earlier.iter().chain(&calls)))?;
    let mut outcomes = outcomes.into_iter().skip(earlier.len());

    let mut calls = calls.into_iter();
    for id in suspended.keys().map(ToString::to_string) {
        match (calls.next(), outcomes.next().map(|outcome| failure(&outcome))) {
            (Some(call), Some(None)) => {
                plan.effect(sentence!("Its suspended trigger {} resumes.", id));
                plan.result.action.transactions.push(call);
            }
            (_, reason) => {
                let reason = reason.flatten().map(|reason| format!(" {reason}"));
                let hint = Part::hint(format!(" Resume it with `pervade thing resume {id}`."));
                plan.note("stays-suspended", sentence!("Its trigger {} stays suspended.{}{}", id, reason, hint));
            }
        }
    }
    Ok(())
}

/// Revokes a grant. On a fleet, the chain leaves the grants on single devices, so those are revoked too.
fn revoke(plan: &mut Plan<'_>, thing: &RegisteredThing, consumer: Address) -> Result<()> {
    let call = |thing: B256| IThings::grantCall { thing, consumer, operations: 0, expiry: 0 };
    plan.send("Revoke access", &call(thing.thing));
    let target = match thing.fleet {
        Some(_) => "this device, whatever it may do with the rest of the fleet",
        None if has_devices(thing) => "this fleet",
        None => "this device",
    };
    plan.effect(sentence!("{} loses its access to {}.", consumer, target));

    let active = triggers_of(plan, thing, consumer, TriggerStatus::Active)?;
    if !active.is_empty() {
        let stopped = numbers(&Vec::from_iter(active.keys().map(ToString::to_string)));
        plan.note("stops-triggers", sentence!("It can no longer watch, so this stops its {} here.", stopped));
    }
    if thing.private || !has_devices(thing) {
        return Ok(());
    }

    let now = plan.chain.now;
    let mut own = grants::on_devices(&plan.chain, thing.thing, consumer)?;
    own.retain(|(_, record)| record.operations != 0 && record.expiry >= now);
    let (bound, revocable): (Vec<_>, Vec<_>) = own.into_iter().partition(|(_, record)| record.binding_expiry >= now);
    for (device, record) in bound {
        let message = sentence!(
            "{} keeps {} on {}, because that grant is binding until {}.",
            consumer,
            names(record.operations),
            device_name(plan, device)?,
            time(record.binding_expiry)
        );
        plan.note("keeps-access", message);
    }
    for (device, _) in revocable.iter().take(TRANSACTIONS_MAX) {
        let name = device_name(plan, *device)?;
        plan.effect(sentence!("It also loses its own grant on {}.", name));
        plan.send("Revoke access to a device", &call(*device));
    }
    if let Some(more @ 1..) = revocable.len().checked_sub(TRANSACTIONS_MAX) {
        plan.note(
            "keeps-access",
            sentence!("It keeps its grants on {} more devices. Revoke again afterward.", Part::number(more, "")),
        );
    }
    if let Some(block) = plan.chain.oldest_block() {
        let message = sentence!(
            "It keeps any grant on a single device from before block {}, which this node cannot find. Use a node that has \
             all blocks.",
            block
        );
        plan.note("keeps-access", message);
    }
    Ok(())
}

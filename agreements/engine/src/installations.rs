//! What metered agreements say about counters, so that a query judges their readings as a bill does.
use crate::{
    Agreement, Agreements,
    details::if_known,
    error::{Deadline, Result},
    involved::{involving, names_of},
    names::member_of,
    record::Head,
};
use alloy_primitives::{B256, Bytes};
use pervade_billing::{Failure, sources::device_of};
use pervade_contracts::agreements::{Phase, Source, SourceChange};
use pervade_evm_ext::things;
use pervade_history::{
    HistoryError,
    meters::{Installation, Installations, MeterRules},
};
use pervade_readings::series::{Exchange, Reading};
use pervade_rpc_types::ConsumptionSeries;
use pervade_terms::{consumption, parameters::Schema, templates};
use std::{collections::BTreeMap, ops::Range};

/// The most blocks with offers for a device or fleet that a query examines. They are the latest ones.
///
/// Anyone can make offers, so this needs a bound. The response counts the meters whose limits were not found.
const OFFER_BLOCKS_MAX: usize = 1_024;

impl MeterRules for Agreements {
    fn installations(
        &self,
        has_private_role: bool,
        name: B256,
        devices: &[B256],
        times: &Range<u64>,
    ) -> Result<Installations, HistoryError> {
        Ok(installations(self, has_private_role, name, devices, times)?)
    }

    fn measure(
        &self,
        installation: &Installation,
        readings: &[Reading],
        boundaries: &[u64],
    ) -> Result<ConsumptionSeries, HistoryError> {
        let measured = Deadline::of_call(self).run(consumption::code(installation.terms), |code| {
            consumption::measure(code, &installation.parameters, installation.register, readings, boundaries)
        })?;
        measured.map_err(|failure| match failure {
            Failure::TooLarge { .. } => {
                HistoryError::InvalidParams { reason: "a meter has more readings than a bill can; use a shorter range" }
            }
            failure => HistoryError::Execution { reason: failure.to_string() },
        })
    }
}

/// Returns what the agreements that touch some Unix seconds say about devices of the thing or fleet `name`. The limits
/// of the newest one prevail.
fn installations(
    engine: &Agreements,
    has_private_role: bool,
    name: B256,
    devices: &[B256],
    times: &Range<u64>,
) -> Result<Installations> {
    let deadline = Deadline::of_call(engine);
    let mut found = Installations::new();
    let names = names_of(engine, has_private_role, name)?;
    let mut ids = involving(engine, &names, OFFER_BLOCKS_MAX, deadline)?;
    if names != devices && !devices.is_empty() {
        // The offers on the rest of a large fleet must not hide those that name these devices.
        ids.extend(involving(engine, devices, OFFER_BLOCKS_MAX, deadline)?);
    }
    // An earlier state could lack an offer that the search has found.
    let head = Head::new(engine)?;

    // The IDs ascend, so the limits of a newer agreement replace those of an older one.
    for id in ids {
        deadline.check()?;
        let agreement = Agreement::without_history(&head, id)?;
        let Some(build) = templates::by_code_hash(agreement.offer.termsHash) else { continue };
        let start = agreement.period(0).start;
        let end = agreement.period(agreement.state.periods.saturating_sub(1)).end;
        let is_relevant = build.name == "metered"
            && matches!(agreement.state.phase, Phase::Active | Phase::Ended)
            && (start <= times.end && times.start <= end)
            && has_owners_consent(engine, &agreement, &names)?;
        if is_relevant && let Some(annex) = if_known(agreement.annex(engine, has_private_role))? {
            let schema = Schema::of_template(build)?;
            for (index, item) in annex.items.iter().enumerate() {
                deadline.check()?;
                if !agreement.sources(&annex, index).any(|source| devices.contains(&device_of(source))) {
                    continue;
                }
                // The limits in force at the end of the queried time apply.
                let change = item.parameterChanges.iter().rfind(|it| it.time < times.end);
                let parameters = change.map_or(&item.parameters, |it| &it.parameters);
                for (register, source) in item.sources.iter().take(schema.register_count(parameters)).enumerate() {
                    let own = item.sourceChanges.iter().filter(|it| usize::from(it.source) == register);
                    let changes = own.map(|it| (it.time, it)).collect();
                    install(&mut found, source, build.code_hash, parameters, register, changes);
                }
            }
        }
    }
    Ok(found)
}

/// Returns whether the owner shares the device or is a party. Anyone else could claim false limits for a public one.
fn has_owners_consent(engine: &Agreements, agreement: &Agreement, names: &[B256]) -> Result<bool> {
    let offer = &agreement.offer;
    let view = engine.storage().latest_view();
    let mut has_consent = offer.streams.iter().any(|shared| names.contains(&shared.stream));
    for name in names {
        let Some(thing) = things::thing(engine.spec(), &view, view.number(), *name)? else { continue };
        let member = member_of(engine, thing.owner)?;
        for party in [offer.supplier, offer.customer] {
            has_consent |= party == thing.owner || (member != 0 && member == member_of(engine, party)?);
        }
    }
    Ok(has_consent)
}

/// Records the devices that have served as one source, given its changes by time.
fn install(
    found: &mut Installations,
    source: &Source,
    terms: B256,
    parameters: &Bytes,
    register: usize,
    changes: BTreeMap<u64, &SourceChange>,
) {
    let set_limits = |it: &mut Installation| {
        it.terms = terms;
        it.parameters = parameters.clone();
        it.register = register;
    };
    let mut old = (device_of(source), source.property);
    set_limits(found.entry(old).or_default());
    for (time, change) in changes {
        let new = (device_of(&change.next), change.next.property);
        let exchange =
            change.isCounter.then_some((time, Exchange { last: change.lastValue, first: change.firstValue }));
        for key in [old, new] {
            let it = found.entry(key).or_default();
            set_limits(it);
            it.exchanges.extend(exchange);
            match (key == old, key == new) {
                (true, false) => it.service.end = time,
                (false, _) if it.service.end == u64::MAX => it.service.start = time,
                _ => it.service.end = u64::MAX,
            }
        }
        old = new;
    }
}

//! Changes the items of an agreement: their parameters and limits, their sources, and which of them are billed.
use super::{
    AmendmentDraft, device_of,
    merge::{patched, rebased},
};
use crate::{
    money::{parse_decimal, ucum_of},
    offer::{At, Description, Drafter, ItemTerms, OfferError, account, invalid, properties_of, resolve_source},
    parameters::{Schema, TemplateKind, check_price_changes, match_price_notation, omit_default_temperatures},
    templates,
};
use alloy_primitives::{B256, Bytes};
use pervade_billing::{Carry, Input, PARTS_MAX, Period};
use pervade_contracts::agreements::{ITEMS_MAX, Item, ParameterChange, Source, SourceChange};
use pervade_rpc_types::{
    ItemChoice, OfferFile, OfferItem, OfferSource, Part, SourceReplacement, TermsChoice, sentence,
};
use pervade_semantics::Property;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// Returns what drafting needs of the offer file from which an agreement came.
pub(super) fn offer_file(description: &Description) -> OfferFile {
    let terms = description.terms.clone().map_or_else(TermsChoice::default, TermsChoice::Custom);
    OfferFile { terms, time_zone: description.time_zone.clone(), ..OfferFile::default() }
}

/// Returns the parameters that apply just after a time.
pub(super) fn parameters_after(item: &Item, time: u64) -> &Bytes {
    item.parameterChanges.iter().rfind(|it| it.time <= time).map_or(&item.parameters, |it| &it.parameters)
}

/// Returns the source at an index that serves just before a time.
fn source_before(item: &Item, index: usize, time: u64) -> Option<&Source> {
    let change = item.sourceChanges.iter().rfind(|it| usize::from(it.source) == index && it.time < time);
    change.map(|it| &it.next).or(item.sources.get(index))
}

/// The ways to work out the terms of an item.
struct Drafters<'a> {
    /// With the default limits, for the periods in force.
    before: Drafter<'a>,
    /// With the default limits, for the periods of the amendment.
    after: Drafter<'a>,
    /// With the file's tolerance, and with limits that are given, because custom terms may have no default ones.
    given: Drafter<'a>,
}

/// What some parameters need of an offer by default.
#[derive(Clone, Copy)]
struct Needs {
    lowest: i128,
    highest: i128,
    readings: u64,
    margin: u32,
}

impl Needs {
    fn of(terms: &ItemTerms) -> Self {
        Self { lowest: terms.lowest, highest: terms.highest, readings: terms.readings, margin: terms.margin }
    }

    fn join(self, other: Self) -> Self {
        Self {
            lowest: self.lowest.min(other.lowest),
            highest: self.highest.max(other.highest),
            readings: self.readings.max(other.readings),
            margin: self.margin.max(other.margin),
        }
    }

    /// Returns what all parameters of an item after a time need, or `None` if nothing bounds their bills.
    fn of_item(drafter: &Drafter<'_>, item: &Item, time: u64) -> Result<Option<Self>, OfferError> {
        let later = item.parameterChanges.iter().filter(|it| it.time > time).map(|it| &it.parameters);
        let mut all = Vec::new();
        for parameters in [parameters_after(item, time)].into_iter().chain(later) {
            match drafter.terms(&drafter.written(parameters, &item.sources)?, &item.sources) {
                Err(OfferError::Invalid { field, .. }) if field == "highest" => return Ok(None),
                terms => all.push(Self::of(&terms?)),
            }
        }
        Ok(all.into_iter().reduce(Self::join))
    }
}

/// Returns an item's parameters from a time on, with some changes. Its later changes keep the values that they set.
fn with_parameters(
    drafter: &Drafter<'_>,
    item: &Item,
    sources: &[Source],
    time: u64,
    changes: &Map<String, Value>,
) -> Result<Vec<ParameterChange>, OfferError> {
    let encode = |written: &Map<String, Value>| drafter.terms(written, sources).map(|terms| terms.parameters);
    let decode = |parameters: &Bytes| -> Result<Map<String, Value>, OfferError> {
        let mut written = drafter.written(parameters, &item.sources)?;
        // Limits that stayed with the old band would penalize a load within the new one, or miss a frost.
        if drafter.kind() == Some(TemplateKind::ColdChain) {
            omit_default_temperatures(&mut written);
        }
        Ok(written)
    };

    let mut old = decode(parameters_after(item, time))?;
    check_price_changes(&old, changes)?;
    let mut new = patched(&old, changes).at("parameters")?;
    let mut all = vec![ParameterChange { time, parameters: encode(&new)? }];
    for change in item.parameterChanges.iter().filter(|change| change.time > time) {
        let mut later = decode(&change.parameters)?;
        match_price_notation(&old, &mut later);
        new = rebased(&old, &new, &later);
        old = later;
        all.push(ParameterChange { time: change.time, parameters: encode(&new)? });
    }
    Ok(all)
}

/// Checks that changes keep the unit of a meter that is already billed, and the direction of each register.
fn check_registers(
    drafter: &Drafter<'_>,
    item: &Item,
    sources: &[Source],
    changes: &[ParameterChange],
) -> Result<(), OfferError> {
    let Some(first) = changes.first().filter(|_| drafter.kind() == Some(TemplateKind::Metered)) else { return Ok(()) };
    let fixed = |parameters: &Bytes| -> Result<_, OfferError> {
        let written = Value::Object(drafter.written(parameters, sources)?);
        let registers = written["registers"].as_array().into_iter().flatten();
        Ok((written["unit"].clone(), Vec::from_iter(registers.map(|it| it["isCredit"].clone()))))
    };
    if fixed(parameters_after(item, first.time))? != fixed(&first.parameters)? {
        let reason = "a bill can include earlier readings, so `unit` and `isCredit` cannot change; end this agreement, and \
                      make a new offer from that time";
        return Err(invalid("parameters", reason));
    }
    Ok(())
}

/// Returns an item that starts after a time as if it had also had the changes from then until its start.
///
/// A new item has such changes merged into its parameters, so only the `earlier` items show that they were signed.
fn with_history(item: &Item, earlier: &[Item], time: u64) -> Option<Item> {
    if item.from <= time {
        return None;
    }
    let is_peer = |peer: &&Item| {
        let is_alike = peer.sources.iter().map(|it| it.property).eq(item.sources.iter().map(|it| it.property));
        peer.from <= time && (peer.until == 0 || peer.until >= item.from) && is_alike
    };
    let peer = earlier.iter().rfind(is_peer)?;
    let merged = peer.parameterChanges.iter().filter(|it| time < it.time && it.time <= item.from);
    let mut changes = Vec::from_iter(merged.cloned());
    if changes.is_empty() {
        return None;
    }
    changes.push(ParameterChange { time: item.from, parameters: item.parameters.clone() });
    changes.extend(item.parameterChanges.iter().cloned());
    Some(Item { parameters: parameters_after(peer, time).clone(), parameterChanges: changes, ..item.clone() })
}

/// Replaces an item's changes from the first new one on. Those up to `billed_until` become its base parameters.
fn set_changes(item: &mut Item, new: Vec<ParameterChange>, billed_until: u64) {
    let first = new.first().map_or(u64::MAX, |change| change.time);
    let earlier = std::mem::take(&mut item.parameterChanges).into_iter().filter(|change| change.time < first);
    for change in earlier.chain(new) {
        if change.time <= billed_until.max(item.from) {
            item.parameters = change.parameters;
        } else if *parameters_after(item, change.time) != change.parameters {
            item.parameterChanges.push(change);
        }
    }
}

impl AmendmentDraft<'_> {
    /// Applies everything in the file that concerns the items.
    pub(super) fn change_items(&mut self) -> Result<(), OfferError> {
        let file = self.file;
        let limits = [&file.lowest, &file.highest, &file.tolerance, &file.gap_cap];
        let has_limits = limits.iter().any(|limit| limit.is_some());
        let is_dated =
            !file.parameters.is_empty() || !file.replace.is_empty() || !file.add.is_empty() || !file.remove.is_empty();
        if file.from.is_some() && !is_dated {
            return Err(invalid("from", "it applies only to parameters, replace, add and remove"));
        }
        if !file.items.is_empty() && file.parameters.is_empty() && !has_limits {
            return Err(invalid("items", "it applies only to parameters and limits"));
        }
        let is_extended = self.offer.timing.boundaries != self.current.offer.timing.boundaries;

        // These steps do not read the parameters, so they work for terms that the offer does not describe.
        for (index, replacement) in file.replace.iter().enumerate() {
            self.replace(replacement).map_err(|error| error.inside(&format!("replace[{index}].")))?;
        }
        if !file.parameters.is_empty() || !file.add.is_empty() || has_limits || is_extended {
            self.change_terms(has_limits, is_extended)?;
        }
        for choice in &file.remove {
            self.remove(choice)?;
        }
        if !file.remove.is_empty() && self.annex.items.iter().all(|item| item.until != 0) {
            return Err(invalid("remove", "no item would be left; end the agreement instead"));
        }
        Ok(())
    }

    fn change_terms(&mut self, has_limits: bool, is_extended: bool) -> Result<(), OfferError> {
        let file = self.file;
        let current = self.current;
        let chain = self.chain;
        let widest = |limit: fn(&Item) -> i128| current.annex.items.iter().map(limit);
        let format = |amount: Option<i128>| amount.map(|amount| current.currency.format(amount));
        let defaults = offer_file(&self.description);
        let is_custom = templates::by_code_hash(current.offer.termsHash).is_none();
        let given = OfferFile {
            lowest: file.lowest.clone().or(format(widest(|it| it.lowest).min().filter(|_| is_custom))),
            highest: file.highest.clone().or(format(widest(|it| it.highest).max().filter(|_| is_custom))),
            tolerance: file.tolerance.clone(),
            gap_cap: file.gap_cap.clone(),
            ..defaults.clone()
        };
        let boundaries = &self.offer.timing.boundaries;
        let drafters = Drafters {
            before: Drafter::new(
                chain,
                &defaults,
                current.terms,
                current.currency,
                current.offer.timing.boundaries.clone(),
            )?,
            after: Drafter::new(chain, &defaults, current.terms, current.currency, boundaries.clone())?,
            given: Drafter::new(chain, &given, current.terms, current.currency, boundaries.clone())?,
        };

        // More time in one period can cost more than its limits allow, and has more readings.
        let has_longer_period = !boundaries.starts_with(&current.offer.timing.boundaries);

        let field = if file.parameters.is_empty() { "amendment" } else { "parameters" };
        let undecided = self.undecided_start(field)?;
        let time = if file.parameters.is_empty() { None } else { Some(self.time_of_parameters()?) };
        let chosen = file.items.iter().map(|choice| self.find_item("items", Some(choice)));
        let chosen = chosen.collect::<Result<BTreeSet<_>, _>>()?;
        for index in 0..self.annex.items.len() {
            chain.check_time()?;
            let old = self.annex.items[index].clone();
            let is_chosen = chosen.is_empty() || chosen.contains(&index);
            let is_billed_after = |time: u64| old.until == 0 || old.until > time;
            if chosen.contains(&index) && !is_billed_after(time.unwrap_or(undecided)) {
                return Err(invalid("items", sentence!("item {} ends at {}", index + 1, self.show_time(old.until))));
            }

            let mut item = old.clone();
            let billed_until = current.state.billedUntil;
            if is_extended {
                item.utcOffsets = drafters.after.utc_offsets();
            }
            if is_extended && is_billed_after(undecided) {
                // Some parameters have a schedule, such as that of a counter's restarts.
                let changes = with_parameters(&drafters.given, &item, &old.sources, billed_until, &Map::new())?;
                set_changes(&mut item, changes, billed_until);
            }
            if let Some(time) = time.filter(|time| is_chosen && is_billed_after(*time)) {
                // An item that the file names gets the new values from its start.
                let history =
                    if chosen.is_empty() { with_history(&item, &current.annex.items[..index], time) } else { None };
                let base = history.as_ref().unwrap_or(&item);
                let changes = with_parameters(&drafters.given, base, &old.sources, time, &file.parameters)?;
                let is_changed = changes.iter().any(|it| it.parameters != *parameters_after(&item, it.time));
                if is_changed {
                    if time > item.from.max(self.offer.boundary(0)) {
                        check_registers(&drafters.given, &item, &old.sources, &changes)?;
                    }
                    set_changes(&mut item, changes, billed_until);
                    self.check_parts(&item)?;
                    self.changes_bills_after(time);
                }
            }
            if (item != old || has_longer_period) && is_billed_after(undecided) {
                self.fit_limits(&drafters, &old, &mut item, undecided)?;
            }
            if has_limits && is_chosen && is_billed_after(undecided) {
                let fitted = item.clone();
                self.set_limits(&drafters.given, &mut item, time.unwrap_or(undecided))?;
                if item != fitted {
                    self.changes_bills_after(undecided);
                }
            }
            self.annex.items[index] = item;
        }

        if self.annex.items.len() + file.add.len() > ITEMS_MAX {
            return Err(invalid("add", format!("an agreement has at most {ITEMS_MAX} items; make another offer")));
        }
        // A removed item has missed all changes after its end.
        let remaining = self.annex.items.iter().rfind(|item| item.until == 0);
        let Some(model) = remaining.or(self.annex.items.last()).cloned() else { return Ok(()) };
        for (index, given) in file.add.iter().enumerate() {
            chain.check_time()?;
            self.add(&drafters, &model, given).map_err(|error| error.inside(&format!("add[{index}].")))?;
        }
        Ok(())
    }

    /// Returns the file's `from`, which must be from `earliest` until before the agreement's end.
    fn effective_time(&self, earliest: u64) -> Result<u64, OfferError> {
        let state = self.current.state;
        let time = self.parse_time("from", self.file.from.as_deref().unwrap_or("now"))?;
        let has_notice = state.maxPeriods < self.current.offer.period_count();
        let end = if has_notice { self.offer.boundary(state.maxPeriods) } else { self.offer.end() };
        // The default must not fail because an early bill has already decided the running period.
        if time < earliest && state.decided > 0 && self.file.from.is_some() {
            return Err(self.already_decided("from", earliest));
        }
        if time >= end {
            return Err(invalid(
                "from",
                sentence!("the agreement ends at {}; use an earlier time", self.show_time(end)),
            ));
        }
        Ok(time.max(earliest))
    }

    /// Returns the time after which new parameters apply. It is the start of a period if the terms cannot be cut.
    fn time_of_parameters(&self) -> Result<u64, OfferError> {
        let undecided = self.undecided_start("parameters")?;
        if self.can_cut() {
            return self.effective_time(undecided);
        }
        let start_of = |time: u64| {
            let starts = (0..self.offer.period_count()).map(|period| self.offer.boundary(period));
            starts.filter(|start| *start <= time).max().unwrap_or_default().max(undecided)
        };
        if self.file.from.is_none() {
            return Ok(start_of(self.chain.now()));
        }
        let time = self.effective_time(undecided)?;
        if time != start_of(time) {
            let start = self.show_time(start_of(time));
            let reason = sentence!(
                "these terms bill a period as a whole; leave it out, or use a period's start, such as {}",
                start
            );
            return Err(invalid("from", reason));
        }
        Ok(time)
    }

    /// Returns whether the parts of a period add up to its bill. Terms with a fixed price would bill that twice.
    pub(super) fn can_cut(&self) -> bool {
        let current = self.current;
        if let Some(template) = templates::by_code_hash(current.offer.termsHash) {
            return ["metered", "availability"].contains(&template.name.as_str());
        }
        let Some(item) = current.annex.items.first() else { return false };
        let item = Item { from: 0, until: 0, parameterChanges: Vec::new(), ..item.clone() };
        let period = Period::of(current.offer, 0, true);
        let series = vec![Vec::new(); item.sources.len()];
        let whole = Input { series, ..Input::new(&item, period, Carry::default()) };
        let changes = vec![(period.start.midpoint(period.end), item.parameters)];
        let halves = Input { changes, ..whole.clone() };
        let (Ok(whole), Ok(halves)) = (current.terms.evaluate(&whole), current.terms.evaluate(&halves)) else {
            return false;
        };
        // Each part is rounded on its own.
        let is_close = |one: i128, other: i128| one.abs_diff(other) <= one.unsigned_abs() / 100 + 2;
        is_close(whole.amount.least, halves.amount.least) && is_close(whole.amount.most, halves.amount.most)
    }

    fn check_parts(&self, item: &Item) -> Result<(), OfferError> {
        for (period, number) in self.offer.timing.boundaries.windows(2).zip(1..) {
            let cuts = item.parameterChanges.iter().filter(|it| period[0] < it.time && it.time < period[1]);
            if cuts.count() >= PARTS_MAX {
                let reason =
                    format!("period {number} would have more than {PARTS_MAX} parts; use the next period's start");
                return Err(invalid("from", reason));
            }
        }
        Ok(())
    }

    /// Makes an item's limits cover all parameters that still apply. A limit that was a cap stays one.
    fn fit_limits(
        &mut self,
        drafters: &Drafters<'_>,
        old: &Item,
        item: &mut Item,
        time: u64,
    ) -> Result<(), OfferError> {
        let before = Needs::of_item(&drafters.before, old, time)?;
        let after = Needs::of_item(&drafters.after, item, time)?;
        let (Some(before), Some(after)) = (before, after) else { return Ok(()) };
        // Only for a template is it certain that the default limits cover every bill.
        let is_template = templates::by_code_hash(self.offer.termsHash).is_some();
        if old.lowest <= before.lowest {
            item.lowest = if is_template { after.lowest } else { after.lowest.min(old.lowest) };
        }
        if old.highest >= before.highest {
            item.highest = if is_template { after.highest } else { after.highest.max(old.highest) };
        }
        if item.lowest > item.highest {
            return Err(invalid("lowest", "the new parameters bill outside the limits in force; give both limits"));
        }
        self.offer.maxReadings = self.offer.maxReadings.saturating_add(after.readings.saturating_sub(before.readings));
        if after.margin > before.margin {
            self.offer.timing.marginSeconds = self.offer.timing.marginSeconds.max(after.margin);
        }
        Ok(())
    }

    /// Sets the limits that the file names. A percentage refers to the price after a time.
    fn set_limits(&self, drafter: &Drafter<'_>, item: &mut Item, time: u64) -> Result<(), OfferError> {
        let file = self.file;
        let terms = drafter.terms(&drafter.written(parameters_after(item, time), &item.sources)?, &item.sources)?;
        item.lowest = file.lowest.as_ref().map_or(item.lowest, |_| terms.lowest);
        item.highest = file.highest.as_ref().map_or(item.highest, |_| terms.highest);
        item.tolerance = file.tolerance.as_ref().map_or(item.tolerance, |_| terms.tolerance);
        item.gapCap = file.gap_cap.as_ref().map_or(item.gapCap, |_| terms.gap_cap);
        if item.lowest > item.highest {
            let highest = self.current.currency.say(item.highest);
            return Err(invalid("lowest", sentence!("it is above the highest amount, {}", highest)));
        }
        Ok(())
    }

    /// Appends an item, which takes what it leaves out from `model`, including the changes that lie ahead.
    fn add(&mut self, drafters: &Drafters<'_>, model: &Item, given: &OfferItem) -> Result<(), OfferError> {
        let time = self.effective_time(self.undecided_start("from")?)?;
        let mut wanted = given.sources.clone();
        if wanted.is_empty() {
            let sources = (0..model.sources.len()).filter_map(|index| source_before(model, index, u64::MAX));
            let own = source_before(model, 0, u64::MAX).map(device_of);
            for source in sources {
                // Another device's source, such as that of published prices, serves all items.
                let device = (Some(device_of(source)) != own).then(|| device_of(source).to_string());
                wanted.push(self.like(source, OfferSource { device, ..OfferSource::default() })?);
            }
        }
        Drafter::check_item(given, &wanted)?;
        let mut sources = Vec::new();
        for (index, source) in wanted.iter().cloned().enumerate() {
            let source = OfferSource { device: source.device.clone().or(given.device.clone()), ..source };
            let (source, device) = drafters.given.source(index, &source)?;
            sources.push(source);
            self.devices.push(device);
        }

        let changes = with_parameters(&drafters.given, model, &sources, time, &given.parameters)?;
        let payee = given.payee.as_ref().map_or(Ok(self.offer.supplier), |name| account(self.chain, "payee", name))?;
        let mut item = Item {
            name: given.name.clone().or(given.device.clone()).unwrap_or_default(),
            payee: self.payee_index("payee", payee)?,
            from: if time > self.offer.boundary(0) { time } else { 0 },
            until: 0,
            sources,
            utcOffsets: drafters.after.utc_offsets(),
            parameterChanges: Vec::new(),
            sourceChanges: Vec::new(),
            ..model.clone()
        };
        set_changes(&mut item, changes, time);
        drafters.given.check_price_unit(&wanted, &item.sources, &item.parameters)?;

        let terms = drafters.given.terms(&drafters.given.written(&item.parameters, &item.sources)?, &item.sources)?;
        self.offer.maxReadings = self.offer.maxReadings.saturating_add(terms.readings);
        // The model's limits also cover prices that end before this item starts.
        let readings = self.offer.maxReadings;
        self.fit_limits(drafters, model, &mut item, time)?;
        self.offer.maxReadings = readings;
        if !given.parameters.is_empty() {
            item.tolerance = terms.tolerance;
        }
        self.annex.items.push(item);
        self.changes_bills_after(time);
        Ok(())
    }

    fn remove(&mut self, choice: &ItemChoice) -> Result<(), OfferError> {
        let index = self.find_item("remove", Some(choice))?;
        let time = self.effective_time(self.undecided_start("remove")?)?;
        let until = self.annex.items[index].until;
        if until != 0 && until <= time {
            return Err(invalid("remove", sentence!("item {} already ends at {}", index + 1, self.show_time(until))));
        }
        let item = &mut self.annex.items[index];
        item.until = time.max(item.from);
        self.changes_bills_after(time);
        Ok(())
    }

    fn replace(&mut self, replacement: &SourceReplacement) -> Result<(), OfferError> {
        self.undecided_start("item")?;
        // A meter that fell silent in a decided period may have been replaced then, because that time is not billed yet.
        let time = self.effective_time(self.current.state.billedUntil)?;
        let index = self.find_item("item", replacement.item.as_ref())?;
        let item = &self.annex.items[index];
        // A source serves after its time, but a price that is published for that very time belongs to what follows.
        let is_feed = self.is_price_feed(item, replacement.source as usize)?;
        let time = if is_feed && time > self.current.state.billedUntil.max(item.from) { time - 1 } else { time };
        let unknown = || invalid("source", format!("the item has only {} sources", item.sources.len()));
        let old = source_before(item, replacement.source as usize, time).ok_or_else(unknown)?;
        if time < item.from || (item.until != 0 && time >= item.until) {
            return Err(invalid("item", sentence!("item {} is not billed at {}", index + 1, self.show_time(time))));
        }

        let mut to = self.like(old, replacement.to.clone())?;
        to.device = to.device.or(Some(device_of(old).to_string()));
        let next = resolve_source(self.chain, &to).map_err(|error| error.inside("to."))?;
        self.devices.extend(self.chain.device(&next)?);

        // The terms cannot convert the values of a source, so they must mean the same as before.
        let scale = |it: &Property| (it.kind, it.unit.clone(), it.exponent, it.is_counter);
        let before = self.property(old)?.as_ref().map(scale);
        let property = self.property(&next)?.filter(|property| Some(scale(property)) == before);
        let property = property.ok_or("the property must have the same unit and scale as the old one").at("to")?;
        if replacement.to.unit.as_deref().is_some_and(|unit| ucum_of(unit) != property.unit) {
            let reason = format!("it converts nothing, and the device's model has {:?}; remove it", property.unit);
            return Err(invalid("to.unit", reason));
        }
        let value = |field: &str, text: &str| {
            i128::try_from(parse_decimal(text, -i32::from(property.exponent)).at(field)?).at(field)
        };
        let values = match (&replacement.last_value, &replacement.first_value) {
            (Some(last), Some(first)) => Some([value("lastValue", last)?, value("firstValue", first)?]),
            (None, None) if !property.is_counter || device_of(old) == device_of(&next) => None,
            _ => {
                return Err(invalid(
                    "lastValue",
                    sentence!(
                        "the exchange of a meter needs both {} and {}",
                        Part::field("lastValue"),
                        Part::field("firstValue")
                    ),
                ));
            }
        };

        // A second replacement at the same time corrects the first one, or takes it back.
        let is_needed = values.is_some() || next != *old;
        let [last, first] = values.unwrap_or_default();
        let source = replacement.source as u16;
        let change =
            SourceChange { source, time, next, isCounter: values.is_some(), lastValue: last, firstValue: first };
        let changes = &mut self.annex.items[index].sourceChanges;
        changes.retain(|known| (known.source, known.time) != (source, time));
        if is_needed {
            changes.insert(changes.partition_point(|known| (known.time, known.source) < (time, source)), change);
        }
        self.changes_bills_after(time);
        Ok(())
    }

    /// Returns whether the source at an index has the published prices of a meter.
    fn is_price_feed(&self, item: &Item, index: usize) -> Result<bool, OfferError> {
        let Some(template) = templates::by_code_hash(self.current.offer.termsHash) else { return Ok(false) };
        Ok(template.name == "metered" && index == Schema::of_template(template)?.register_count(&item.parameters))
    }

    /// Returns a source that takes the property and the subject from an old one, unless it names its own.
    fn like(&self, old: &Source, given: OfferSource) -> Result<OfferSource, OfferError> {
        let property = given.property.clone().or(self.property(old)?.map(|property| property.iri));
        // Otherwise a source for one channel of a device would change to the device's own readings.
        let channel = (![B256::ZERO, device_of(old)].contains(&old.subject)).then(|| old.subject.to_string());
        Ok(OfferSource { property, subject: given.subject.clone().or(channel), ..given })
    }

    fn property(&self, source: &Source) -> Result<Option<Property>, OfferError> {
        Ok(properties_of(self.chain, std::slice::from_ref(source))?.and_then(|mut all| all.pop()))
    }

    /// Returns the index of an item. Of several with one name, it is the one that has no end.
    fn find_item(&self, field: &str, choice: Option<&ItemChoice>) -> Result<usize, OfferError> {
        let items = &self.annex.items;
        let mut found = Vec::from_iter((0..items.len()).filter(|index| match choice {
            Some(ItemChoice::Index(wanted)) => *index == *wanted as usize,
            Some(ItemChoice::Name(name)) => items[*index].name == *name,
            None => true,
        }));
        if found.len() > 1 {
            found.retain(|index| items[*index].until == 0);
        }
        match (&found[..], choice) {
            ([only], _) => Ok(*only),
            (_, None) => Err(invalid(field, format!("name one of the agreement's {} items", items.len()))),
            (_, Some(ItemChoice::Index(_))) => {
                Err(invalid(field, format!("the agreement has only {} items", items.len())))
            }
            (_, Some(ItemChoice::Name(name))) => {
                Err(invalid(field, format!("no single item has the name {name:?}; use the item's number")))
            }
        }
    }
}

//! Bills a CSV file by an offer file, without a node.
use super::{
    At, OfferError, bearer, boundaries, calendar, creation_code, custom, gaps, invalid,
    items::{Plan, check_scales},
    named_currency,
    rehearsal::trips::most_hidden,
};
use crate::{
    csv::{Column, Table},
    money::{Currency, ucum_of},
    parameters::{Schema, TemplateKind, list, text},
    view,
};
use alloy_primitives::{B256, Bytes, I256};
use pervade_billing::{Carry, Evidence, Input, Limits, Period, Terms};
use pervade_rpc_types::{AgreementBill, OfferFile, OfferSource, PeriodStage, sentence};
use pervade_rules::Rules;
use pervade_semantics::{Property, ValueKind};
use serde_json::Value;

/// The first item of an offer file with all its defaults, for readings that come from no node.
#[derive(Debug, Clone)]
pub struct OfflineItem {
    /// The code.
    pub terms: Terms,
    /// The encoded parameters.
    pub parameters: Bytes,
    /// The limits per period.
    pub limits: Limits,
    /// The seconds by which local time is ahead of UTC, from each Unix second.
    pub utc_offsets: Vec<(u64, i32)>,
    /// The start, and the end of each period, in Unix seconds.
    pub boundaries: Vec<u64>,
    /// The seconds in which neighbors count.
    pub margin: u64,
    /// The most that forgiven gaps can hide without a frost, as the review shows it. Only a shipment has such gaps.
    pub most_hidden: i128,
}

impl OfflineItem {
    /// Drafts the item at the Unix second `now`. Neither party bears gaps if the default would depend on the devices.
    ///
    /// # Errors
    /// Returns an error that names the wrong field.
    pub fn new(file: &OfferFile, now: u64) -> Result<Self, OfferError> {
        let (terms, schema) = terms_of(file)?;
        let currency = named_currency(&file.currency)?;
        let plan = Plan::new(file, &terms, &currency, boundaries(file, now)?)?;
        let given = file.items.first().cloned().unwrap_or_default();
        let properties = properties(file, &schema);
        if schema.kind.is_none() {
            check_scales(&plan.sources_of(&given)?, &properties)?;
        }
        let own = plan.item_terms(plan.parameters_of(&given), &properties, &|| Ok(()))?;
        plan.check_price_unit(sources(file), &properties, &own.parameters)?;

        let raw = schema.kind.and(schema.decode(&own.parameters)).unwrap_or_default();
        let limits = Limits {
            lowest: own.lowest,
            highest: own.highest,
            tolerance: own.tolerance.cast_signed(),
            bearer: bearer(gaps::stated(file, terms.code_hash()).unwrap_or_default()),
            gap_cap: own.gap_cap.cast_signed(),
            is_on_account: Currency::iso(&file.currency).is_some(),
        };
        Ok(Self {
            most_hidden: most_hidden(&raw, &plan.boundaries),
            terms: terms.clone(),
            limits,
            utc_offsets: plan.item(&own).utcOffsets.iter().map(|it| (it.from, it.offset)).collect(),
            boundaries: plan.boundaries,
            margin: own.margin.into(),
            parameters: own.parameters,
        })
    }
}

fn terms_of(file: &OfferFile) -> Result<(Terms, Schema), OfferError> {
    // Without a chain, the offer is tried as if it were made on a new one.
    let terms = Terms::from_creation_code(creation_code(&file.terms)?, Rules::LATEST).at("terms")?;
    Schema::of_code(terms.code_hash(), custom(&file.terms)).map(|schema| (terms, schema))
}

fn sources(file: &OfferFile) -> &[OfferSource] {
    file.items.first().map(|it| &it.sources).filter(|it| !it.is_empty()).unwrap_or(&file.sources)
}

fn first_parameters(file: &OfferFile) -> Value {
    let item = file.items.first().cloned().unwrap_or_default();
    Value::Object(file.parameters.clone().into_iter().chain(item.parameters).collect())
}

fn properties(file: &OfferFile, schema: &Schema) -> Vec<Property> {
    let parameters = first_parameters(file);
    sources(file).iter().enumerate().map(|(index, it)| assumed(schema.kind, &parameters, index, it)).collect()
}

/// Bills the first item for each period that starts before the last row. `now` is the time of the first row.
///
/// # Errors
/// Returns an error that names the wrong field or line.
pub fn bill_csv(file: &OfferFile, csv: &str) -> Result<Vec<AgreementBill>, OfferError> {
    let (terms, schema) = terms_of(file)?;
    let currency = named_currency(&file.currency)?;
    let zone = file.time_zone.as_deref().map(|name| calendar::time_zone(Some(name))).transpose().at("timeZone")?;
    let table = Table::parse(csv, &columns(file, &schema), zone.as_ref()).at("readings")?;
    let rows = table.span().ok_or("the CSV file has none").at("readings")?;

    let own = OfflineItem::new(file, *rows.start())?;
    let periods: Vec<_> = own.boundaries.windows(2).take_while(|pair| pair[0] < *rows.end()).collect();
    if periods.is_empty() {
        return Err(invalid(
            "start",
            "the CSV file has no reading after this time; remove it to start at the first row",
        ));
    }

    let mut bills = Vec::new();
    let mut carry = Carry::default();
    for (pair, index) in periods.iter().zip(0u32..) {
        let start = pair[0];
        let end = pair[1];
        let is_last = index as usize + 1 == periods.len();
        let period = Period { index: index.into(), start, end, is_last, seconds: end - start };
        let window = period.window(&carry, own.margin);
        let series = table.series(window, terms.rules()).into_iter().map(|it| it.readings).collect();
        let parameters = own.parameters.clone();
        let utc_offsets = own.utc_offsets.clone();
        let input = Input { parameters, changes: Vec::new(), utc_offsets, period, carry, series };
        let evidence = Evidence::new(&terms, B256::ZERO, own.limits, input);
        let is_cut = *rows.end() < end && evidence.split().held > 0;
        let mut bill = AgreementBill {
            period: index,
            items: file.items.len().max(1) as u32,
            start,
            end,
            stage: PeriodStage::Open,
            currency: currency.code.clone(),
            lines: view::lines(&evidence.bill, &currency),
            amounts: view::amounts(&evidence, &currency),
            failure: evidence.failure.clone(),
            ..AgreementBill::default()
        };
        bill.add_notes(is_cut.then(|| sentence!("The file ends before the period does.")));
        bills.push(bill);
        if evidence.bill.completed_at.is_some() {
            break;
        }
        carry = evidence.next();
    }
    Ok(bills)
}

/// Returns how a CSV file can name and write each source.
fn columns(file: &OfferFile, schema: &Schema) -> Vec<Column> {
    let parameters = first_parameters(file);
    let registers = list(&parameters["registers"]);
    let is_metered = schema.kind == Some(TemplateKind::Metered);
    let last_segment = |name: &str| name.rsplit(['/', '#', ':']).next().unwrap_or_default().to_owned();

    let mut columns = Vec::new();
    for (index, (property, source)) in properties(file, schema).into_iter().zip(sources(file)).enumerate() {
        let is_price = is_metered && index >= registers.len();
        let role = match registers.get(index).filter(|_| is_metered) {
            Some(register) if !text(&register["label"]).is_empty() => text(&register["label"]),
            Some(register) if register["isCredit"] == true => "export",
            Some(_) => "import",
            None if is_price => "price",
            None if property.kind == ValueKind::Position => "position",
            None if property.unit == "Cel" => "temperature",
            None => "",
        };
        let stated = [&source.subject, &source.property, &source.device].into_iter().flatten();
        let names = [role.to_owned()].into_iter().chain(stated.map(|name| last_segment(name)));

        // A source without a unit has the UCUM unit `1`. A price of energy is then per MWh.
        let is_energy = parameters["unit"].as_str().is_none_or(|unit| ucum_of(unit).ends_with("W.h"));
        let unit = match property.unit.as_str() {
            "1" if is_price && is_energy => "1/(MW.h)",
            "1" => "",
            stated => stated,
        };
        columns.push(Column {
            names: names.filter(|name| !name.is_empty()).collect(),
            unit: unit.to_owned(),
            kind: schema.kind.map(|_| property.kind),
            decimals: -i32::from(property.exponent),
            // Two decimal places suit a price per MWh, but not one per kWh or per cubic meter.
            is_assumed: (schema.kind.is_none() || is_price) && source.decimals.is_none(),
            is_counter: is_metered && registers.get(index).is_some_and(only_rises),
        });
    }
    columns
}

/// Returns whether a register's readings are a lifetime total, and neither sessions nor a total that restarts.
fn only_rises(register: &Value) -> bool {
    register["isSessions"] != true && register["restarts"].is_null()
}

/// Returns the property that a column stands for. A template's counters are in the billed unit, by default.
fn assumed(template: Option<TemplateKind>, parameters: &Value, index: usize, source: &OfferSource) -> Property {
    let billed = |default: &'static str| parameters["unit"].as_str().unwrap_or(default);
    let (kind, unit, decimals) = match template {
        Some(TemplateKind::ColdChain) if source.property.as_deref().is_some_and(|it| it.ends_with("accuracy")) => {
            (ValueKind::Number, "m", 0)
        }
        Some(TemplateKind::ColdChain) if index > 0 => (ValueKind::Number, "Cel", 2),
        Some(TemplateKind::ColdChain) if text(&parameters["handover"]).is_empty() => (ValueKind::Position, "deg", 0),
        Some(TemplateKind::ColdChain | TemplateKind::Availability) => (ValueKind::Text, "", 0),
        Some(TemplateKind::Metered) if index >= list(&parameters["registers"]).len() => (ValueKind::Number, "", 2),
        Some(TemplateKind::Metered) => (ValueKind::Number, billed("kW.h"), 3),
        Some(TemplateKind::IndexInsurance) => (ValueKind::Number, billed("mm"), 3),
        None => (ValueKind::Number, "", 0),
    };
    Property {
        id: B256::ZERO,
        iri: String::new(),
        kind,
        unit: ucum_of(source.unit.as_deref().unwrap_or(unit)),
        exponent: source.decimals.unwrap_or(decimals).saturating_neg(),
        minimum: I256::MIN,
        maximum: I256::MAX,
        is_counter: template == Some(TemplateKind::IndexInsurance),
    }
}

//! The methods that query observations, and the filter object that they share.
use crate::{
    RpcError,
    api::{Api, Json, Module, heavy, json},
    block_id::BlockNumber,
    customer::confine,
    limits::OBSERVATION_VALUES_MAX,
    params::{Arguments, Data, Fixed, Number64},
};
use alloy_primitives::B256;
use jsonrpsee::server::RegisterMethodError;
use pervade_history::{
    corrections,
    observations::{self, BlockBound, HistoryQuery, Order, OrderBy, Summation},
};
use pervade_storage::ObservationFilter;
use serde::{
    Deserialize, Deserializer,
    de::{self, IgnoredAny},
};
use std::{collections::BTreeMap, num::NonZeroU64};

/// The fields that select observations by name.
const NAMES: &[&str] = &["subject", "source", "fleet", "property"];
/// The fields that limit the blocks and event times, and that choose what counts in them.
const RANGE: &[&str] = &["fromBlock", "toBlock", "fromTimeMs", "toTimeMs", "original"];
/// The fields that order and paginate observations.
const PAGE: &[&str] = &["cursor", "limit", "order", "orderBy"];

pub(crate) fn register(module: &mut Module) -> Result<(), RegisterMethodError> {
    heavy(module, "pervade_getAssetHistory", 2, |api, arguments| {
        let subject = arguments.required::<Fixed<32>>(0)?.into();
        let query = HistoryArguments::parse(arguments, 1, &[RANGE, PAGE])?.into_query().with_subject(subject);
        json(&observations::observations(&api.history, &query)?)
    })?;
    heavy(module, "pervade_getObservations", 1, |api, arguments| {
        let query = HistoryArguments::parse(arguments, 0, &[NAMES, RANGE, PAGE])?.into_query();
        json(&observations::observations(&api.history, &query)?)
    })?;
    heavy(module, "pervade_getLatestValues", 1, |api, arguments| {
        let query = HistoryArguments::parse(arguments, 0, &[NAMES, RANGE, &["cursor", "limit"]])?.into_query();
        json(&observations::latest_values(&api.history, &query)?)
    })?;
    heavy(module, "pervade_getCorrections", 1, |api, arguments| {
        json(&corrections::list(
            &api.history,
            arguments.optional(0)?.unwrap_or_default(),
            arguments.has_private_role(),
        )?)
    })?;
    heavy(module, "pervade_getAggregates", 1, aggregates)?;
    heavy(module, "pervade_getSeries", 1, series)
}

fn aggregates(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let parsed = HistoryArguments::parse(
        arguments,
        0,
        &[NAMES, RANGE, &["cursor", "intervalMs", "excludePossibleDuplicates", "mergeSubjects"]],
    )?;
    let interval_ms = parsed.interval_ms.and_then(|Number64(interval_ms)| NonZeroU64::new(interval_ms));
    let interval_ms =
        interval_ms.ok_or_else(|| RpcError::argument(0, "intervalMs: a positive quantity is required"))?;
    let excludes_possible_duplicates = parsed.exclude_possible_duplicates;
    let summation = Summation { interval_ms, excludes_possible_duplicates, merges_subjects: parsed.merge_subjects };
    json(&observations::aggregates(&api.history, &parsed.into_query(), summation)?)
}

fn series(api: &Api, arguments: &Arguments<'_>) -> Result<Json, RpcError> {
    let parsed =
        HistoryArguments::parse(arguments, 0, &[&["source", "subject", "fleet", "property", "points"], RANGE])?;
    let points = parsed.points.map(|Number64(points)| points);
    json(&observations::series(&api.history, &parsed.into_query(), points)?)
}

/// Parses the optional filter of a subscription, and returns it with its field `private`.
pub(crate) fn subscription_filter(
    arguments: &Arguments<'_>,
    index: usize,
) -> Result<(ObservationFilter, bool), RpcError> {
    let parsed = HistoryArguments::parse(arguments, index, &[NAMES])?;
    let query = parsed.into_query();
    Ok((query.names(), query.private))
}

/// The fields of all history methods, each of which accepts some of them.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct HistoryArguments {
    /// The position of the object among the arguments.
    #[serde(skip)]
    index: usize,
    #[serde(skip)]
    has_private_role: bool,
    /// Whether the client expects private readings, and wants an error if the node does not know the device.
    private: bool,
    original: bool,
    subject: Names,
    source: Names,
    fleet: Names,
    property: Names,
    from_block: Option<BlockNumber>,
    to_block: Option<BlockNumber>,
    from_time_ms: Option<Number64>,
    to_time_ms: Option<Number64>,
    cursor: Option<Data>,
    limit: Option<Number64>,
    order: Order,
    order_by: OrderBy,
    interval_ms: Option<Number64>,
    exclude_possible_duplicates: bool,
    merge_subjects: bool,
    points: Option<Number64>,
}

impl HistoryArguments {
    /// Parses the optional object at `index`, which may only have the `accepted` fields and `private`.
    fn parse(arguments: &Arguments<'_>, index: usize, accepted: &[&[&str]]) -> Result<Self, RpcError> {
        let given = arguments.optional::<BTreeMap<String, IgnoredAny>>(index)?;
        let accepted = [&accepted.concat()[..], &["private"]].concat();
        if let Some(unknown) = given.iter().flat_map(BTreeMap::keys).find(|field| !accepted.contains(&field.as_str())) {
            let reason = format!("unknown field `{unknown}`, expected one of {}", accepted.join(", "));
            return Err(RpcError::argument(index, reason));
        }
        let mut parsed: Self = arguments.optional(index)?.unwrap_or_default();
        if let Some(tenancy) = &arguments.tenancy {
            let wanted = [parsed.from_time_ms, parsed.to_time_ms].map(|time| time.map(|Number64(ms)| ms));
            [parsed.from_time_ms, parsed.to_time_ms] = confine(wanted, tenancy).map(|ms| Some(Number64(ms)));
        }
        Ok(Self { index, has_private_role: arguments.has_private_role(), ..parsed })
    }

    fn into_query(self) -> HistoryQuery {
        let bound = |number| match number {
            BlockNumber::Earliest => BlockBound::Earliest,
            BlockNumber::Latest | BlockNumber::Pending => BlockBound::Latest,
            BlockNumber::Number(number) => BlockBound::Number(number),
        };
        HistoryQuery {
            index: self.index,
            has_private_role: self.has_private_role,
            private: self.private,
            original: self.original,
            subject: self.subject.0,
            source: self.source.0,
            fleet: self.fleet.0,
            property: self.property.0,
            from_block: self.from_block.map(bound),
            to_block: self.to_block.map(bound),
            from_time_ms: self.from_time_ms.map(|Number64(time_ms)| time_ms),
            to_time_ms: self.to_time_ms.map(|Number64(time_ms)| time_ms),
            cursor: self.cursor.map(|Data(bytes)| bytes),
            limit: self.limit.map(|Number64(limit)| limit),
            order: self.order,
            order_by: self.order_by,
        }
    }
}

/// A criterion, which is `null`, a hash or a list of hashes.
#[derive(Default)]
struct Names(Vec<B256>);

impl<'de> Deserialize<'de> for Names {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "expected a hash or a list of hashes")]
        enum Either {
            One(B256),
            More(Vec<B256>),
        }
        match Option::<Either>::deserialize(deserializer)? {
            None => Ok(Self(Vec::new())),
            Some(Either::One(hash)) => Ok(Self(vec![hash])),
            Some(Either::More(hashes)) if hashes.len() <= OBSERVATION_VALUES_MAX => Ok(Self(hashes)),
            Some(Either::More(_)) => Err(de::Error::custom(format!(
                "a filter accepts at most {OBSERVATION_VALUES_MAX} subjects, sources, fleets or properties"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jsonrpsee::types::Params;
    use serde_json::{Value, json};

    fn parse(filter: Value) -> Result<ObservationFilter, RpcError> {
        let text = json!([filter]).to_string();
        subscription_filter(&Arguments::new(&Params::new(Some(&text)), 1)?, 0).map(|(filter, _)| filter)
    }

    #[test]
    fn criterion_accepts_hash_or_bounded_list() {
        let hash = B256::repeat_byte(1);
        let one = parse(json!({"subject": hash, "source": null})).unwrap();
        assert_eq!((one.subjects, one.sources), (vec![hash], vec![]));
        let list = |count| parse(json!({"fleet": vec![hash; count]}));
        assert_eq!(list(OBSERVATION_VALUES_MAX).unwrap().fleets.len(), OBSERVATION_VALUES_MAX);
        assert!(list(OBSERVATION_VALUES_MAX + 1).unwrap_err().to_string().contains("at most 64"));
        for invalid in
            [json!({"subject": 5}), json!({"subject": "0x12"}), json!({"topic": null}), json!({"limit": "0x1"})]
        {
            assert!(parse(invalid.clone()).is_err(), "{invalid}");
        }
    }
}

//! Aggregates the responses of a request's gateways into a report, using the same rules with which the chain verifies
//! it.
use super::{
    chain::Aggregation,
    response::{GatewayResponse, NO_QUORUM},
};
use alloy_primitives::{Address, B256, Bytes, I256, keccak256};
use alloy_sol_types::{SolType, SolValue, abi::AbiDecoderConfig, sol_data};
use num_bigint::BigInt;
use pervade_contracts::ISemantics;
use std::collections::BTreeMap;

/// The latest response of each gateway.
pub(crate) type Responses = BTreeMap<Address, GatewayResponse>;

/// The gateway that sends the report.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reporter {
    /// The account that receives the relayer's share of the fee.
    pub(crate) account: Address,
    /// The number of this gateway's earlier reports that did not settle the request.
    pub(crate) failed_reports: u32,
}

/// A response and the gateway that signed it.
type SignerResponse<'w> = (&'w Address, &'w GatewayResponse);

/// The responses that agree with each other, by their code and the hash of their result.
type Groups<'w> = BTreeMap<(u16, B256), Vec<SignerResponse<'w>>>;

/// A report that the chain will accept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Report {
    /// The failure code, or 0 for success.
    pub(crate) code: u16,
    /// The result, which is empty for a failure.
    pub(crate) result: Bytes,
    /// The proof, encoded as `abi.encode(address relayer, SignedResponse[] responses)`.
    pub(crate) proof: Bytes,
}

/// The state of a request's aggregation, given the responses so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AggregationState {
    /// More responses are needed.
    Open,
    /// The responses settle the request.
    Settled(Report),
    /// No quorum can be reached, whatever the remaining gateways respond.
    Impossible(Report),
}

/// Returns whether `count` is more than two thirds of `total`.
fn is_quorum(count: usize, total: usize) -> bool {
    count.saturating_mul(3) > total.saturating_mul(2)
}

/// Returns the smallest count that is more than two thirds of `total`.
fn quorum_size(total: usize) -> usize {
    (1..=total).find(|count| is_quorum(*count, total)).unwrap_or(total)
}

/// Selects `count` responses for a proof. The proof is kept minimal because one invalid response invalidates it.
///
/// The reporter's own response comes first. The earliest ones follow, since the chain never rejects a response for
/// being too early. After a failed report, the others are selected pseudorandomly instead.
fn select_for_proof<'w>(
    mut responses: Vec<SignerResponse<'w>>,
    count: usize,
    reporter: Reporter,
) -> Vec<&'w GatewayResponse> {
    let Reporter { account: own, failed_reports: reports } = reporter;
    responses.sort_by_cached_key(|(gateway, response)| {
        let random_key = (reports > 0).then(|| keccak256([&reports.to_be_bytes()[..], gateway.as_slice()].concat()));
        (**gateway != own, random_key, response.observed_at_ms)
    });
    responses.into_iter().take(count).map(|(_, response)| response).collect()
}

/// Aggregates the responses to a request that has `gateways` gateways. `mapped` indicates whether the results were
/// decoded by a mapping.
pub(crate) fn aggregate(
    aggregation: Aggregation,
    mapped: bool,
    gateways: usize,
    responses: &Responses,
    reporter: Reporter,
) -> AggregationState {
    match aggregation {
        Aggregation::Gateway => unanimous(&select_for_proof(responses.iter().collect(), 1, reporter), reporter),
        Aggregation::Identical => aggregate_identical(gateways, responses, reporter),
        Aggregation::Median => aggregate_median(gateways, responses, mapped, reporter),
        // A result needs the device's own signature, so gateway responses can only establish a failure.
        Aggregation::Device | Aggregation::Attested => aggregate_failures(gateways, responses, reporter),
    }
}

/// Builds the report for a group of matching responses.
fn unanimous(responses: &[&GatewayResponse], reporter: Reporter) -> AggregationState {
    match responses.first() {
        Some(response) => {
            AggregationState::Settled(build_report(responses, response.code, response.result.clone(), reporter))
        }
        None => AggregationState::Open,
    }
}

/// Reports a failure once a quorum of gateways has reported one. The code is the lower median of their codes.
fn aggregate_failures(gateways: usize, responses: &Responses, reporter: Reporter) -> AggregationState {
    let failed: Vec<SignerResponse<'_>> = responses.iter().filter(|(_, response)| response.code != 0).collect();
    if !is_quorum(failed.len(), gateways) {
        return AggregationState::Open;
    }
    let failed = select_for_proof(failed, quorum_size(gateways), reporter);
    let mut codes: Vec<u16> = failed.iter().map(|response| response.code).collect();
    codes.sort_unstable();
    match codes.get(codes.len().saturating_sub(1) >> 1) {
        Some(code) => AggregationState::Settled(build_report(&failed, *code, Bytes::new(), reporter)),
        None => AggregationState::Open,
    }
}

fn build_report(responses: &[&GatewayResponse], code: u16, result: Bytes, reporter: Reporter) -> Report {
    Report { code, result, proof: proof(responses.iter().copied(), false, reporter.account) }
}

/// Encodes a proof as `abi.encode(relayer, responses)`. Only `Median` needs the individual results.
pub(crate) fn proof<'w>(
    responses: impl Iterator<Item = &'w GatewayResponse>,
    with_results: bool,
    relayer: Address,
) -> Bytes {
    let responses: Vec<_> = responses.map(|response| response.in_proof(with_results)).collect();
    (relayer, responses).abi_encode_params().into()
}

fn aggregate_identical(gateways: usize, responses: &Responses, reporter: Reporter) -> AggregationState {
    let mut groups = Groups::new();
    for (gateway, response) in responses {
        groups.entry((response.code, response.result_hash())).or_default().push((gateway, response));
    }
    aggregate_groups(&groups, gateways, reporter, |quorum| unanimous(quorum, reporter))
}

fn aggregate_median(gateways: usize, responses: &Responses, mapped: bool, reporter: Reporter) -> AggregationState {
    let mut groups = Groups::new();
    for (gateway, response) in responses {
        // All numeric results form one group. Skip non-numeric results, which would invalidate the proof.
        let hash = if response.code == 0 { B256::ZERO } else { response.result_hash() };
        if response.code != 0 || decimal(&response.result, mapped).is_some() {
            groups.entry((response.code, hash)).or_default().push((gateway, response));
        }
    }
    aggregate_groups(&groups, gateways, reporter, |quorum| {
        if quorum.iter().any(|response| response.code != 0) {
            return unanimous(quorum, reporter);
        }
        let Some(result) = median(quorum, mapped) else { return AggregationState::Open };
        let proof = proof(quorum.iter().copied(), true, reporter.account);
        AggregationState::Settled(Report { code: 0, result, proof })
    })
}

/// Passes a quorum of the largest group to `settle`, or else decides whether the missing responses can complete one.
fn aggregate_groups(
    groups: &Groups<'_>,
    gateways: usize,
    reporter: Reporter,
    settle: impl FnOnce(&[&GatewayResponse]) -> AggregationState,
) -> AggregationState {
    let largest = groups.values().max_by_key(|group| group.len()).cloned().unwrap_or_default();
    if is_quorum(largest.len(), gateways) {
        return settle(&select_for_proof(largest, quorum_size(gateways), reporter));
    }

    let all: Vec<&GatewayResponse> = groups.values().flatten().map(|(_, response)| *response).collect();
    let missing = gateways.saturating_sub(all.len());
    if is_quorum(largest.len().saturating_add(missing), gateways) {
        return AggregationState::Open;
    }
    AggregationState::Impossible(build_report(&all, NO_QUORUM, Bytes::new(), reporter))
}

/// Returns the lower median by value. Different encodings of the same value are ordered by their bytes.
fn median(responses: &[&GatewayResponse], mapped: bool) -> Option<Bytes> {
    let numbers: Vec<_> = responses
        .iter()
        .map(|response| Some((decimal(&response.result, mapped)?, &response.result)))
        .collect::<Option<_>>()?;
    let smallest = numbers.iter().map(|((_, exponent), _)| *exponent).min()?;
    let mut sorted: Vec<_> = numbers
        .into_iter()
        .map(|((number, exponent), bytes)| (at_exponent(number, exponent, smallest), bytes))
        .collect();
    sorted.sort();
    let lower = sorted.len().checked_sub(1)? >> 1;
    sorted.get(lower).map(|(_, bytes)| (*bytes).clone())
}

/// Decodes the number in a result, which is either a bare decimal or the only observation from a mapping.
fn decimal(result: &[u8], mapped: bool) -> Option<(I256, i8)> {
    if mapped {
        let observations = <Vec<ISemantics::Observation>>::abi_decode(result).ok()?;
        let [only] = observations.as_slice() else { return None };
        return (only.kind == ISemantics::ValueKind::Number).then_some((only.number, only.exponent));
    }
    let config = AbiDecoderConfig::new().strict(true);
    <(sol_data::Int<256>, sol_data::Int<8>)>::abi_decode_params_with_config(result, config).ok()
}

fn at_exponent(number: I256, exponent: i8, smallest: i8) -> BigInt {
    let digits = i16::from(exponent).saturating_sub(i16::from(smallest));
    let factor = BigInt::from(10u8).pow(u32::try_from(digits).unwrap_or_default());
    BigInt::from_signed_bytes_be(&number.to_be_bytes::<32>()) * factor
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::U256;
    use alloy_signer_local::PrivateKeySigner;
    use pervade_contracts::SignedResponse;

    const RELAYER: Address = Address::repeat_byte(0xee);
    const REPORTER: Reporter = Reporter { account: RELAYER, failed_reports: 0 };

    /// Signs one response per gateway from the given codes and results.
    fn responses(entries: &[(u16, &[u8])]) -> Responses {
        let response = |(number, (code, result)): (u8, &(u16, &[u8]))| {
            let key = PrivateKeySigner::from_bytes(&B256::repeat_byte(number)).unwrap();
            let result = Bytes::copy_from_slice(result);
            let response = GatewayResponse {
                request: U256::from(9),
                request_hash: B256::ZERO,
                attempt: 1,
                code: *code,
                result,
                observed_at_ms: u64::from(number),
                signature: Bytes::new(),
            };
            let response = response.sign(&key, Default::default()).unwrap();
            (key.address(), response)
        };
        (1u8..).zip(entries).map(response).collect()
    }

    fn number(number: i64, exponent: i8) -> Vec<u8> {
        (I256::try_from(number).unwrap(), exponent).abi_encode_params()
    }

    fn in_proof(report: &Report) -> Vec<SignedResponse> {
        let (relayer, responses) = <(Address, Vec<SignedResponse>)>::abi_decode_params(&report.proof).unwrap();
        assert_eq!(relayer, RELAYER);
        responses
    }

    fn settled(standing: AggregationState) -> Report {
        match standing {
            AggregationState::Settled(report) => report,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn identical_requires_quorum_of_all_gateways() {
        let aggregate = |gateways, entries: &[(u16, &[u8])]| {
            aggregate(Aggregation::Identical, false, gateways, &responses(entries), REPORTER)
        };
        assert_eq!(aggregate(4, &[(0, b"a"), (0, b"a")]), AggregationState::Open);
        assert_eq!(aggregate(3, &[(0, b"a"), (0, b"a")]), AggregationState::Open);
        let unanimous = settled(aggregate(4, &[(0, b"a"), (0, b"a"), (0, b"a")]));
        assert_eq!((unanimous.code, &unanimous.result[..], in_proof(&unanimous).len()), (0, &b"a"[..], 3));
    }

    #[test]
    fn identical_tolerates_one_faulty_gateway_of_four_but_not_two() {
        let aggregate =
            |entries: &[(u16, &[u8])]| aggregate(Aggregation::Identical, false, 4, &responses(entries), REPORTER);
        let unanimous = settled(aggregate(&[(0, b"a"), (0, b"lie"), (0, b"a"), (0, b"a")]));
        assert_eq!((unanimous.code, &unanimous.result[..], in_proof(&unanimous).len()), (0, &b"a"[..], 3));
        match aggregate(&[(0, b"a"), (0, b"lie"), (0, b"a"), (3, b"")]) {
            AggregationState::Impossible(report) => {
                assert_eq!((report.code, report.result.len(), in_proof(&report).len()), (NO_QUORUM, 0, 4));
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(
            aggregate(&[(0, b"a"), (0, b"lie"), (0, b"a")]),
            AggregationState::Open,
            "the fourth gateway may complete the quorum"
        );
    }

    #[test]
    fn identical_failures_form_quorum() {
        let report =
            settled(aggregate(Aggregation::Identical, false, 4, &responses(&[(3, b""), (3, b""), (3, b"")]), REPORTER));
        assert_eq!((report.code, report.result.len()), (3, 0));
    }

    #[test]
    fn median_is_lower_median_across_exponents() {
        let entries: Vec<_> = [(25, -1), (2, 0), (1_000, -3)].map(|(n, e)| number(n, e)).to_vec();
        let entries: Vec<(u16, &[u8])> = entries.iter().map(|bytes| (0, bytes.as_slice())).collect();
        let report = settled(aggregate(Aggregation::Median, false, 4, &responses(&entries), REPORTER));
        assert_eq!(report.result, number(2, 0));
        let responses = in_proof(&report);
        assert!(responses.len() == 3 && responses.iter().all(|response| !response.result.is_empty()));
    }

    #[test]
    fn median_excludes_non_numbers_and_failures() {
        let numbers = [number(1, 0), number(2, 0), number(3, 0)];
        let mut entries: Vec<(u16, &[u8])> = numbers.iter().map(|bytes| (0, bytes.as_slice())).collect();
        entries.push((0, b"three"));
        let report = settled(aggregate(Aggregation::Median, false, 4, &responses(&entries), REPORTER));
        assert_eq!((report.result.as_ref(), in_proof(&report).len()), (numbers[1].as_slice(), 3));
        let entries: [(u16, &[u8]); 4] = [(0, &numbers[0]), (2, b""), (0, &numbers[1]), (3, b"")];
        assert!(matches!(
            aggregate(Aggregation::Median, false, 4, &responses(&entries), REPORTER),
            AggregationState::Impossible(_)
        ));
    }

    #[test]
    fn proof_is_minimal_and_prefers_own_then_earliest_responses() {
        let responses = responses(&[(0, b"a" as &[u8]); 4]);
        let last = *responses.iter().max_by_key(|(_, response)| response.observed_at_ms).unwrap().0;
        let times = |aggregation, reports| {
            let report = settled(aggregate(
                aggregation,
                false,
                4,
                &responses,
                Reporter { account: last, failed_reports: reports },
            ));
            let (_, responses) = <(Address, Vec<SignedResponse>)>::abi_decode_params(&report.proof).unwrap();
            responses.iter().map(|response| response.observedAtMs).collect::<Vec<_>>()
        };
        assert_eq!(times(Aggregation::Identical, 0), [4, 1, 2]);
        assert_eq!(times(Aggregation::Gateway, 0), [4]);
        for rejected in 1..4 {
            let is_without = |reports| !times(Aggregation::Identical, reports).contains(&rejected);
            assert!((1..100).any(is_without), "{rejected} is in every proof");
        }
    }

    #[test]
    fn one_response_settles_gateway_aggregation_but_not_device() {
        let report = settled(aggregate(Aggregation::Gateway, false, 4, &responses(&[(0, b"a")]), REPORTER));
        assert_eq!(in_proof(&report).len(), 1);
        assert_eq!(
            aggregate(Aggregation::Device, false, 4, &responses(&[(0, b"a" as &[u8]); 4]), REPORTER),
            AggregationState::Open
        );
    }

    #[test]
    fn device_failure_needs_quorum_and_uses_lower_median_code() {
        for aggregation in [Aggregation::Device, Aggregation::Attested] {
            let aggregate = |entries: &[(u16, &[u8])]| aggregate(aggregation, false, 4, &responses(entries), REPORTER);
            assert_eq!(aggregate(&[(2, b""), (2, b"")]), AggregationState::Open);
            assert_eq!(aggregate(&[(2, b""), (0, b"on"), (2, b"")]), AggregationState::Open);
            let report = settled(aggregate(&[(2, b""), (1, b""), (2, b"")]));
            assert_eq!((report.code, report.result.len(), in_proof(&report).len()), (2, 0, 3));
            assert_eq!(settled(aggregate(&[(2, b""), (1, b""), (1, b""), (4, b"")])).code, 1);
        }
    }
}

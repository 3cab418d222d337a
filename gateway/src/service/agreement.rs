//! What the answers of a request's gateways come to, by the rules that the chain checks a report by.
use super::{
    answer::{AnswerMessage, NO_AGREEMENT},
    chain::Agreement,
};
use alloy_primitives::{Address, B256, Bytes, I256, keccak256};
use alloy_sol_types::{SolType, SolValue, abi::AbiDecoderConfig, sol_data};
use num_bigint::BigInt;
use pervade_contracts::ISemantics;
use std::collections::BTreeMap;

/// Answers by who signed them, the latest of each.
pub(crate) type Answers = BTreeMap<Address, AnswerMessage>;

/// Who reports and gets the relayer's part of the fee, and how many reports of the request have settled nothing.
pub(crate) type Reporter = (Address, u32);

/// An answer with its gateway.
type Spoken<'w> = (&'w Address, &'w AnswerMessage);

/// A report that the chain will take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settlement {
    /// Failure code; 0 for a result.
    pub(crate) code: u16,
    /// The result; empty for a failure.
    pub(crate) result: Bytes,
    /// `abi.encode(address relayer, SignedAnswer[] answers)`.
    pub(crate) proof: Bytes,
}

/// Where a request stands by the answers that are known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Answers are missing.
    Open,
    /// They settle it.
    Settled(Settlement),
    /// Whatever the silent gateways say, these answers cannot be agreed upon.
    Impossible(Settlement),
}

/// More than two thirds of so many.
fn suffice(count: usize, of: usize) -> bool {
    count.saturating_mul(3) > of.saturating_mul(2)
}

/// The fewest that are more than two thirds of so many.
fn fewest(of: usize) -> usize {
    (1..=of).find(|count| suffice(*count, of)).unwrap_or(of)
}

/// As many of these answers as a proof needs: a single one that the chain refuses spoils it. The reporter's own comes first, then
/// the earliest, since no answer is too early for the chain. After a report that settled nothing the others are drawn by lot.
fn chosen<'w>(mut answers: Vec<Spoken<'w>>, count: usize, (own, reports): Reporter) -> Vec<&'w AnswerMessage> {
    answers.sort_by_cached_key(|(gateway, answer)| {
        let lot = (reports > 0).then(|| keccak256([&reports.to_be_bytes()[..], gateway.as_slice()].concat()));
        (**gateway != own, lot, answer.observed_at_ms)
    });
    answers.into_iter().take(count).map(|(_, answer)| answer).collect()
}

/// Judges the answers of a request that this many gateways serve, and whose answers are read through a mapping or not.
pub(crate) fn judge(
    (agreement, mapped): (Agreement, bool),
    gateways: usize,
    answers: &Answers,
    reporter: Reporter,
) -> Standing {
    match agreement {
        Agreement::Gateway => agreed(&chosen(answers.iter().collect(), 1, reporter), reporter),
        Agreement::Identical => judge_identical(gateways, answers, reporter),
        Agreement::Median => judge_median(gateways, answers, mapped, reporter),
        // For a result the thing's own answer counts, which is no gateway's.
        Agreement::Device | Agreement::Attested => judge_failures(gateways, answers, reporter),
    }
}

/// What all of these answers say.
fn agreed(answers: &[&AnswerMessage], reporter: Reporter) -> Standing {
    match answers.first() {
        Some(answer) => Standing::Settled(settlement(answers, answer.code, answer.result.clone(), reporter)),
        None => Standing::Open,
    }
}

/// Most gateways say that it failed; why, the lower median of their codes says.
fn judge_failures(gateways: usize, answers: &Answers, reporter: Reporter) -> Standing {
    let failed: Vec<Spoken<'_>> = answers.iter().filter(|(_, answer)| answer.code != 0).collect();
    if !suffice(failed.len(), gateways) {
        return Standing::Open;
    }
    let failed = chosen(failed, fewest(gateways), reporter);
    let mut codes: Vec<u16> = failed.iter().map(|answer| answer.code).collect();
    codes.sort_unstable();
    match codes.get(codes.len().saturating_sub(1) >> 1) {
        Some(code) => Standing::Settled(settlement(&failed, *code, Bytes::new(), reporter)),
        None => Standing::Open,
    }
}

fn settlement(answers: &[&AnswerMessage], code: u16, result: Bytes, (relayer, _): Reporter) -> Settlement {
    Settlement { code, result, proof: proof(answers.iter().copied(), false, relayer) }
}

/// `abi.encode(relayer, answers)`; the answers' results only for Median.
pub(crate) fn proof<'w>(
    answers: impl Iterator<Item = &'w AnswerMessage>,
    with_results: bool,
    relayer: Address,
) -> Bytes {
    let answers: Vec<_> = answers.map(|answer| answer.in_proof(with_results)).collect();
    (relayer, answers).abi_encode_params().into()
}

fn judge_identical(gateways: usize, answers: &Answers, reporter: Reporter) -> Standing {
    let mut groups: BTreeMap<(u16, B256), Vec<Spoken<'_>>> = BTreeMap::new();
    for (gateway, answer) in answers {
        groups.entry((answer.code, answer.result_hash())).or_default().push((gateway, answer));
    }
    match largest(&groups, gateways, answers.len()) {
        Largest::Suffices(group) => agreed(&chosen(group, fewest(gateways), reporter), reporter),
        Largest::MaySuffice => Standing::Open,
        Largest::Cannot => {
            let all: Vec<&AnswerMessage> = answers.values().collect();
            Standing::Impossible(settlement(&all, NO_AGREEMENT, Bytes::new(), reporter))
        }
    }
}

enum Largest<'w> {
    Suffices(Vec<Spoken<'w>>),
    MaySuffice,
    Cannot,
}

fn largest<'w>(groups: &BTreeMap<(u16, B256), Vec<Spoken<'w>>>, gateways: usize, spoken: usize) -> Largest<'w> {
    let group = groups.values().max_by_key(|group| group.len()).cloned().unwrap_or_default();
    let silent = gateways.saturating_sub(spoken);
    if suffice(group.len(), gateways) {
        Largest::Suffices(group)
    } else if suffice(group.len().saturating_add(silent), gateways) {
        Largest::MaySuffice
    } else {
        Largest::Cannot
    }
}

fn judge_median(gateways: usize, answers: &Answers, mapped: bool, reporter: Reporter) -> Standing {
    let mut groups: BTreeMap<(u16, B256), Vec<Spoken<'_>>> = BTreeMap::new();
    for (gateway, answer) in answers {
        // Numbers differ; an answer that is no number would spoil the proof of the others.
        let hash = if answer.code == 0 { B256::ZERO } else { answer.result_hash() };
        if answer.code != 0 || decimal(&answer.result, mapped).is_some() {
            groups.entry((answer.code, hash)).or_default().push((gateway, answer));
        }
    }
    let spoken = groups.values().map(Vec::len).sum();
    match largest(&groups, gateways, spoken) {
        Largest::Suffices(group) => {
            let group = chosen(group, fewest(gateways), reporter);
            if group.iter().any(|answer| answer.code != 0) {
                return agreed(&group, reporter);
            }
            match median(&group, mapped) {
                Some(result) => {
                    let proof = proof(group.into_iter(), true, reporter.0);
                    Standing::Settled(Settlement { code: 0, result, proof })
                }
                None => Standing::Open,
            }
        }
        Largest::MaySuffice => Standing::Open,
        Largest::Cannot => {
            let all: Vec<&AnswerMessage> = groups.values().flatten().map(|(_, answer)| *answer).collect();
            Standing::Impossible(settlement(&all, NO_AGREEMENT, Bytes::new(), reporter))
        }
    }
}

/// The lower median by value; of several ways to write one value the bytes decide.
fn median(answers: &[&AnswerMessage], mapped: bool) -> Option<Bytes> {
    let numbers: Vec<_> =
        answers.iter().map(|answer| Some((decimal(&answer.result, mapped)?, &answer.result))).collect::<Option<_>>()?;
    let smallest = numbers.iter().map(|((_, exponent), _)| *exponent).min()?;
    let mut sorted: Vec<_> = numbers.into_iter().map(|(value, bytes)| (at_exponent(value, smallest), bytes)).collect();
    sorted.sort();
    let lower = sorted.len().checked_sub(1)? >> 1;
    sorted.get(lower).map(|(_, bytes)| (*bytes).clone())
}

/// The number that a gateway says: bare, or as the only observation that a mapping reads.
fn decimal(result: &[u8], mapped: bool) -> Option<(I256, i8)> {
    if mapped {
        let observations = <Vec<ISemantics::Observation>>::abi_decode(result).ok()?;
        let [only] = observations.as_slice() else { return None };
        return (only.kind == ISemantics::ValueKind::Number).then_some((only.number, only.exponent));
    }
    let config = AbiDecoderConfig::new().strict(true);
    <(sol_data::Int<256>, sol_data::Int<8>)>::abi_decode_params_with_config(result, config).ok()
}

fn at_exponent((number, exponent): (I256, i8), smallest: i8) -> BigInt {
    let digits = i16::from(exponent).saturating_sub(i16::from(smallest));
    let factor = BigInt::from(10u8).pow(u32::try_from(digits).unwrap_or_default());
    BigInt::from_signed_bytes_be(&number.to_be_bytes::<32>()) * factor
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::U256;
    use alloy_signer_local::PrivateKeySigner;
    use pervade_contracts::SignedAnswer;

    const RELAYER: Address = Address::repeat_byte(0xee);
    const REPORTER: Reporter = (RELAYER, 0);

    /// Answers of gateways 1, 2, ...: code and result.
    fn answers(said: &[(u16, &[u8])]) -> Answers {
        let answer = |(number, (code, result)): (u8, &(u16, &[u8]))| {
            let key = PrivateKeySigner::from_bytes(&B256::repeat_byte(number)).unwrap();
            let result = Bytes::copy_from_slice(result);
            let answer = AnswerMessage::sign(&key, 1, (U256::from(9), 1), (*code, result), u64::from(number)).unwrap();
            (key.address(), answer)
        };
        (1u8..).zip(said).map(answer).collect()
    }

    fn number(number: i64, exponent: i8) -> Vec<u8> {
        (I256::try_from(number).unwrap(), exponent).abi_encode_params()
    }

    fn in_proof(settlement: &Settlement) -> Vec<SignedAnswer> {
        let (relayer, answers) = <(Address, Vec<SignedAnswer>)>::abi_decode_params(&settlement.proof).unwrap();
        assert_eq!(relayer, RELAYER);
        answers
    }

    fn settled(standing: Standing) -> Settlement {
        match standing {
            Standing::Settled(settlement) => settlement,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn identical_needs_more_than_two_thirds_of_all_not_of_those_who_spoke() {
        let judge =
            |gateways, said: &[(u16, &[u8])]| judge((Agreement::Identical, false), gateways, &answers(said), REPORTER);
        assert_eq!(judge(4, &[(0, b"a"), (0, b"a")]), Standing::Open);
        assert_eq!(judge(3, &[(0, b"a"), (0, b"a")]), Standing::Open);
        let agreed = settled(judge(4, &[(0, b"a"), (0, b"a"), (0, b"a")]));
        assert_eq!((agreed.code, &agreed.result[..], in_proof(&agreed).len()), (0, &b"a"[..], 3));
    }

    #[test]
    fn one_lying_gateway_of_four_changes_nothing_and_two_make_agreement_impossible() {
        let judge = |said: &[(u16, &[u8])]| judge((Agreement::Identical, false), 4, &answers(said), REPORTER);
        let agreed = settled(judge(&[(0, b"a"), (0, b"lie"), (0, b"a"), (0, b"a")]));
        assert_eq!((agreed.code, &agreed.result[..], in_proof(&agreed).len()), (0, &b"a"[..], 3));
        match judge(&[(0, b"a"), (0, b"lie"), (0, b"a"), (3, b"")]) {
            Standing::Impossible(report) => {
                assert_eq!((report.code, report.result.len(), in_proof(&report).len()), (NO_AGREEMENT, 0, 4));
            }
            other => panic!("{other:?}"),
        }
        assert_eq!(judge(&[(0, b"a"), (0, b"lie"), (0, b"a")]), Standing::Open, "the fourth may agree with two");
    }

    #[test]
    fn a_common_failure_is_agreed_upon_like_a_result() {
        let report =
            settled(judge((Agreement::Identical, false), 4, &answers(&[(3, b""), (3, b""), (3, b"")]), REPORTER));
        assert_eq!((report.code, report.result.len()), (3, 0));
    }

    #[test]
    fn the_median_is_the_lower_one_by_value_whatever_the_exponents() {
        let said: Vec<_> = [(25, -1), (2, 0), (1_000, -3)].map(|(n, e)| number(n, e)).to_vec();
        let said: Vec<(u16, &[u8])> = said.iter().map(|bytes| (0, bytes.as_slice())).collect();
        let report = settled(judge((Agreement::Median, false), 4, &answers(&said), REPORTER));
        assert_eq!(report.result, number(2, 0));
        let answers = in_proof(&report);
        assert!(answers.len() == 3 && answers.iter().all(|answer| !answer.result.is_empty()));
    }

    #[test]
    fn a_median_leaves_out_what_is_no_number_and_failures() {
        let numbers = [number(1, 0), number(2, 0), number(3, 0)];
        let mut said: Vec<(u16, &[u8])> = numbers.iter().map(|bytes| (0, bytes.as_slice())).collect();
        said.push((0, b"three"));
        let report = settled(judge((Agreement::Median, false), 4, &answers(&said), REPORTER));
        assert_eq!((report.result.as_ref(), in_proof(&report).len()), (numbers[1].as_slice(), 3));
        let said: [(u16, &[u8]); 4] = [(0, &numbers[0]), (2, b""), (0, &numbers[1]), (3, b"")];
        assert!(matches!(judge((Agreement::Median, false), 4, &answers(&said), REPORTER), Standing::Impossible(_)));
    }

    #[test]
    fn a_proof_has_no_more_words_than_it_needs_the_reporters_own_first_then_the_earliest() {
        let answers = answers(&[(0, b"a" as &[u8]); 4]);
        let last = *answers.iter().max_by_key(|(_, answer)| answer.observed_at_ms).unwrap().0;
        let times = |agreement, reports| {
            let report = settled(judge((agreement, false), 4, &answers, (last, reports)));
            let (_, answers) = <(Address, Vec<SignedAnswer>)>::abi_decode_params(&report.proof).unwrap();
            answers.iter().map(|answer| answer.observedAtMs).collect::<Vec<_>>()
        };
        assert_eq!(times(Agreement::Identical, 0), [4, 1, 2]);
        assert_eq!(times(Agreement::Gateway, 0), [4]);
        for left_out in 1..4 {
            let is_without = |reports| !times(Agreement::Identical, reports).contains(&left_out);
            assert!((1..100).any(is_without), "{left_out} is in every proof");
        }
    }

    #[test]
    fn any_one_gateway_settles_what_one_is_trusted_with_and_none_what_the_thing_signs() {
        let report = settled(judge((Agreement::Gateway, false), 4, &answers(&[(0, b"a")]), REPORTER));
        assert_eq!(in_proof(&report).len(), 1);
        assert_eq!(judge((Agreement::Device, false), 4, &answers(&[(0, b"a" as &[u8]); 4]), REPORTER), Standing::Open);
    }

    #[test]
    fn most_gateways_say_that_a_thing_which_signs_has_failed_and_the_lower_median_of_their_codes_why() {
        for agreement in [Agreement::Device, Agreement::Attested] {
            let judge = |said: &[(u16, &[u8])]| judge((agreement, false), 4, &answers(said), REPORTER);
            assert_eq!(judge(&[(2, b""), (2, b"")]), Standing::Open);
            assert_eq!(judge(&[(2, b""), (0, b"on"), (2, b"")]), Standing::Open);
            let report = settled(judge(&[(2, b""), (1, b""), (2, b"")]));
            assert_eq!((report.code, report.result.len(), in_proof(&report).len()), (2, 0, 3));
            assert_eq!(settled(judge(&[(2, b""), (1, b""), (1, b""), (4, b"")])).code, 1);
        }
    }
}

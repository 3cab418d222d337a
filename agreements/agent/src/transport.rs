//! Exchanges unpublished items, decided bills and their readings over `/pervade/private/1`. All integers are big-endian.
//!
//! ```text
//! offset  bytes  request                                   response
//!      0      1  kind: 16                                  one item, as for a batch, with up to 1 MiB of the record.
//!      1      8  agreement                                 A shorter one is the last.
//!      9      4  page
//!     13      1  0 for items, 1 for bills, 2 for evidence
//!     14     32  the hash of the items' offer, the root of the bills, or 26 zeros, the period (2) and the item (4)
//! ```
use alloy_primitives::{Address, B256};
use bytes::Bytes;
use pervade_agreements::{Agreement, PeriodOutline, SharedRecord};
use pervade_contracts::agreements::{ANNEX_BYTES_MAX, Offer, Stage};
use pervade_private_sync::decode_response;
use std::time::{Duration, Instant};

const KIND: u8 = 16;
const ITEMS: u8 = 0;
const BILLS: u8 = 1;
const EVIDENCE: u8 = 2;
/// The zeros that fill a request for evidence up to the length of the others.
const PADDING: [u8; 26] = [0; 26];
/// The size of a page. Larger responses would delay votes on the same connection.
pub(crate) const PAGE_BYTES: usize = 1 << 20;
/// The largest bills or evidence that are fetched, which is 8 KiB for each item of the largest offer.
const BILLS_BYTES_MAX: usize = 128 << 20;
/// The time after which a peer is asked for no further page, and after which the work on its own request ends.
pub(crate) const PEER_TIME_MAX: Duration = Duration::from_secs(120);

/// A request for one page of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordRequest {
    /// The ID of the agreement.
    pub agreement: u64,
    /// The record.
    pub record: SharedRecord,
    /// The index of the page.
    pub page: u32,
}

impl RecordRequest {
    /// Encodes the request.
    pub fn encode(&self) -> Bytes {
        let (kind, hash) = match self.record {
            SharedRecord::Items(offer) => (ITEMS, offer),
            SharedRecord::Bills(root) => (BILLS, root),
            SharedRecord::Evidence { period, item } => {
                (EVIDENCE, B256::left_padding_from(&[&period.to_be_bytes()[..], &item.to_be_bytes()].concat()))
            }
        };
        [&[KIND][..], &self.agreement.to_be_bytes(), &self.page.to_be_bytes(), &[kind], hash.as_slice()].concat().into()
    }

    /// Decodes a request, or returns `None` if it is malformed or of another kind.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (agreement, rest) = bytes.strip_prefix(&[KIND])?.split_first_chunk()?;
        let (page, rest) = rest.split_first_chunk()?;
        let record = match rest.split_first()? {
            (&ITEMS, offer) => SharedRecord::Items(B256::try_from(offer).ok()?),
            (&BILLS, root) => SharedRecord::Bills(B256::try_from(root).ok()?),
            (&EVIDENCE, padded) => {
                let (period, item) = padded.strip_prefix(&PADDING[..])?.split_first_chunk()?;
                let item = u32::from_be_bytes(item.try_into().ok()?);
                SharedRecord::Evidence { period: u16::from_be_bytes(*period), item }
            }
            _ => return None,
        };
        Some(Self { agreement: u64::from_be_bytes(*agreement), record, page: u32::from_be_bytes(*page) })
    }
}

/// Returns the items and any decided bills of a period.
fn records_of(period: &PeriodOutline) -> impl Iterator<Item = SharedRecord> + use<> {
    [SharedRecord::Items(period.items)].into_iter().chain(period.bills.map(SharedRecord::Bills))
}

/// Returns what the referee needs to judge the amendments that it can sign in place of a party at the Unix second `now`:
/// the items before and after, and the period that one corrects.
pub(crate) fn records_to_judge(agreement: &Agreement, periods: &[PeriodOutline], now: u64) -> Vec<SharedRecord> {
    let mut records = Vec::new();
    for pending in agreement.pending.iter().filter(|it| it.referee_can_sign && !it.has_expired(now)) {
        let offers = [agreement.latest_version().hash, pending.hash];
        records.extend(offers.into_iter().filter_map(|hash| agreement.items_key(hash)).map(SharedRecord::Items));
        let amendment = &pending.offer.amendment;
        let corrected = periods.get(usize::from(amendment.period)).filter(|_| amendment.isCorrection);
        records.extend(corrected.into_iter().flat_map(records_of));
    }
    records
}

/// Returns the accounts whose members may have one of an agreement's records at this time. Items are named by their key.
pub(crate) fn recipients(
    offer: &Offer,
    periods: &[PeriodOutline],
    to_judge: &[SharedRecord],
    record: SharedRecord,
) -> Vec<Address> {
    let is_of = |period: &PeriodOutline| records_of(period).any(|it| it == record);
    let mut accounts = Vec::new();
    // Bills that have decided nothing would show the other party what this node is about to state.
    if matches!(record, SharedRecord::Items(_)) || periods.iter().any(is_of) {
        accounts.extend([offer.supplier, offer.customer]);
    }
    accounts.extend(to_judge.contains(&record).then_some(offer.referee));
    accounts.extend(periods.iter().enumerate().filter_map(|(index, period)| match period.stage {
        // The arbiter needs the carries of the previous period, which can have another version.
        Stage::Disputed if periods[index.saturating_sub(1)..=index].iter().any(is_of) => Some(offer.arbiter),
        Stage::Held if is_of(period) => Some(offer.referee),
        _ => None,
    }));
    accounts
}

pub(crate) fn download(mut request: RecordRequest, ask: impl Fn(RecordRequest) -> Option<Bytes>) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let started = Instant::now();
    let bytes_max = if matches!(request.record, SharedRecord::Items(_)) { ANNEX_BYTES_MAX } else { BILLS_BYTES_MAX };
    while started.elapsed() < PEER_TIME_MAX {
        let page = decode_response(&ask(request)?, 1)?.pop()?.filter(|page| bytes.len() + page.len() <= bytes_max)?;
        bytes.extend_from_slice(&page);
        if page.len() < PAGE_BYTES {
            return Some(bytes);
        }
        request.page += 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::hex;
    use pervade_private_sync::append_item;

    const REQUEST: RecordRequest =
        RecordRequest { agreement: 7, record: SharedRecord::Items(B256::repeat_byte(0xaa)), page: 0 };

    #[test]
    fn requests_match_golden_bytes() {
        let bills = RecordRequest { record: SharedRecord::Bills(B256::repeat_byte(0xaa)), page: 2, ..REQUEST };
        for (request, middle) in [(REQUEST, "0000000000"), (bills, "0000000201")] {
            let mut bytes = request.encode().to_vec();
            assert_eq!(hex::encode(&bytes), format!("100000000000000007{middle}{}", "aa".repeat(32)));
            assert_eq!(RecordRequest::decode(&bytes), Some(request));
            assert_eq!(RecordRequest::decode(&bytes[..bytes.len() - 1]), None);
            bytes[13] = 2;
            assert_eq!(RecordRequest::decode(&bytes), None);
        }
    }

    #[test]
    fn a_request_for_evidence_matches_golden_bytes() {
        let request = RecordRequest { record: SharedRecord::Evidence { period: 3, item: 0x0102 }, ..REQUEST };
        let bytes = request.encode();
        assert_eq!(hex::encode(&bytes), format!("1000000000000000070000000002{}000300000102", "00".repeat(26)));
        assert_eq!(RecordRequest::decode(&bytes), Some(request));
        assert_eq!(RecordRequest::decode(&bytes[..bytes.len() - 1]), None);
    }

    #[test]
    fn a_neutral_gets_only_the_versions_and_bills_that_its_task_needs() {
        let [supplier, customer, arbiter, referee] = [1, 2, 3, 4].map(Address::repeat_byte);
        let offer = Offer { supplier, customer, arbiter, referee, ..Offer::default() };
        let hash = B256::with_last_byte;
        // Each period has a version of its own, and version 4 is pending.
        let stages = [Stage::Settled, Stage::Held, Stage::Settled, Stage::Disputed];
        let mut periods = Vec::from_iter(stages.into_iter().zip(0..).map(|(stage, index)| PeriodOutline {
            stage,
            bills: (stage != Stage::Disputed).then_some(hash(index)),
            items: hash(index),
        }));
        let to_judge = [SharedRecord::Items(hash(4))];
        let readable = |periods: &[PeriodOutline], account: Address, record: fn(B256) -> SharedRecord| {
            let may_have = |index: &u8| recipients(&offer, periods, &to_judge, record(hash(*index))).contains(&account);
            Vec::from_iter((0..5).filter(may_have))
        };
        for (account, items, bills) in [
            (customer, vec![0, 1, 2, 3, 4], vec![0, 1, 2]),
            (arbiter, vec![2, 3], vec![2]),
            (referee, vec![1, 4], vec![1]),
        ] {
            assert_eq!(readable(&periods, account, SharedRecord::Items), items);
            assert_eq!(readable(&periods, account, SharedRecord::Bills), bills);
        }
        periods[3].stage = Stage::Closed;
        assert!(readable(&periods, arbiter, SharedRecord::Items).is_empty());
    }

    #[test]
    fn joins_pages_up_to_the_limit() {
        for (size, is_accepted) in [(PAGE_BYTES + 1, true), (ANNEX_BYTES_MAX, true), (ANNEX_BYTES_MAX + 1, false)] {
            let record = Vec::from_iter((0..size).map(|index| (index % 251) as u8));
            let downloaded = download(REQUEST, |request| {
                let mut response = Vec::new();
                let page = record.chunks(PAGE_BYTES).nth(request.page as usize);
                append_item(&mut response, Some(page.unwrap_or_default()));
                Some(response.into())
            });
            assert!(downloaded == is_accepted.then_some(record), "{size}");
        }
    }
}

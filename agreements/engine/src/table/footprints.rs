//! Finds the agreements that can bill some devices, without reading the others.
//!
//! The chain does not check that an offer names the devices of its items, and each offer names their whole fleet. A row's
//! [`Footprint`] therefore has the devices and keys of the items themselves. If a client cannot read the items, the
//! agreement is found by the devices that its offer names, or by a [`Hint`].
//!
//! The table only rules agreements out. A search first follows the logs to the latest block, and [`Candidates`] lists every
//! agreement without a current row, so a table that lags or is full costs time but hides nothing.
use super::{ALL_IDS, TableState, ids_under};
use crate::{
    Agreement, Agreements,
    details::devices,
    error::{AgreementError, Deadline, Result},
    involved::shares,
    record::{Head, contract},
};
use alloy_primitives::{Address, B256, keccak256};
use pervade_billing::sources::sources_of;
use pervade_contracts::agreements::{IAgreements::agreementCountCall, Phase, THINGS_MAX};
use pervade_rpc_types::AgreementStatus;
use pervade_terms::review::identities;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    time::Instant,
};

/// A search waits for the table, and then for its new logs, for one in this many parts of a call's time each.
const WAIT_PARTS: u32 = 16;

/// What a name in a footprint stands for.
#[derive(Clone, Copy)]
enum Kind {
    /// A device or a key in an offer, or in published items.
    Public,
    /// A device or a key in items that only the role `private` may read.
    Secret,
    /// A hint about items that the node cannot read.
    Unread,
    /// A hint about items that only the role `private` may read.
    Unpublished,
}

impl Kind {
    /// Returns the key of a name in the index. A collision only makes a search read one more agreement.
    fn key(self, name: B256) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = keccak256([&[self as u8][..], name.as_slice()].concat()).0;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

/// What an offer says about items that a client cannot read.
#[derive(Clone, Copy)]
pub(crate) enum Hint {
    /// This account pays for them.
    Customer(Address),
    /// This account pays for them, and the offer lists this thing, fleet or stream.
    CustomerOn(Address, B256),
    /// They can have public things for which the offer has no room.
    FullList,
}

impl Hint {
    fn name(self) -> B256 {
        match self {
            Self::Customer(customer) => customer.into_word(),
            Self::CustomerOn(customer, name) => keccak256([customer.as_slice(), name.as_slice()].concat()),
            Self::FullList => B256::ZERO,
        }
    }
}

/// What an agreement can bill, also with its pending amendments. It is empty unless the customer has signed.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Footprint {
    /// The keys in the index, in ascending order.
    pub(super) keys: Vec<u64>,
    supplier: Address,
    customer: Address,
    /// The first Unix second that it can bill.
    start: u64,
    /// The Unix second at which it ends at the latest.
    end: u64,
    /// The Unix second after which a first offer can no longer start.
    expiry: Option<u64>,
}

impl Footprint {
    pub(super) fn of(engine: &Agreements, agreement: &Agreement, has_private_role: bool) -> Result<Self> {
        let state = &agreement.state;
        let is_signed = state.customerPeriods > 0 && agreement.status() != AgreementStatus::Declined;
        if !is_signed && state.phase != Phase::Active {
            return Ok(Self::default());
        }

        let current = &agreement.offer;
        let pending = agreement.pending.iter().map(|it| (it.hash, &it.offer));
        let mut keys = BTreeSet::new();
        let mut end = 0;
        for (hash, offer) in pending.chain([(agreement.latest_version().hash, current)]) {
            end = end.max(offer.end());
            keys.extend(offer.things.iter().map(|it| Kind::Public.key(*it)));
            for shared in shares(engine, offer)? {
                keys.insert(Kind::Public.key(if shared.device.is_zero() { shared.stream } else { shared.device }));
            }

            let annex = agreement.annex_of(engine, hash, has_private_role).ok();
            let kind = if offer.is_public() { Kind::Public } else { Kind::Secret };
            for source in annex.iter().flat_map(|it| &it.items).flat_map(sources_of) {
                keys.extend(identities(source).map(|it| kind.key(it)));
            }

            if annex.is_none() || !offer.is_public() {
                let mut hints = vec![Hint::Customer(offer.customer)];
                hints.extend(devices(offer).into_iter().map(|it| Hint::CustomerOn(offer.customer, it)));
                hints.extend((offer.things.len() == THINGS_MAX).then_some(Hint::FullList));
                let kind = if annex.is_none() { Kind::Unread } else { Kind::Unpublished };
                keys.extend(hints.into_iter().map(|it| kind.key(it.name())));
            }
        }

        Ok(Self {
            keys: keys.into_iter().collect(),
            supplier: current.supplier,
            customer: current.customer,
            start: current.boundary(0),
            end: if state.phase == Phase::Ended { current.boundary(state.periods) } else { end },
            expiry: (state.phase == Phase::Offered).then_some(current.timing.expiry),
        })
    }
}

/// The agreements that a client looks for: those with one of some devices or hints, in some time.
pub(crate) struct Wanted {
    keys: BTreeSet<u64>,
    has_private_role: bool,
    seconds: RangeInclusive<u64>,
    /// A supplier and a customer, of which an agreement must have at least one in that role.
    parties: Option<[Address; 2]>,
}

impl Wanted {
    /// Starts a search in some Unix seconds, which finds nothing until it has a device or a hint.
    pub(crate) fn new(has_private_role: bool, seconds: RangeInclusive<u64>) -> Self {
        Self { keys: BTreeSet::new(), has_private_role, seconds, parties: None }
    }

    /// Leaves out the agreements that have both another supplier and another customer.
    pub(crate) fn limit_to(&mut self, supplier: Address, customer: Address) {
        self.parties = Some([supplier, customer]);
    }

    /// Adds the agreements with a thing, a tag, a whole stream or a device's key.
    pub(crate) fn add_device(&mut self, name: B256) {
        self.keys.insert(Kind::Public.key(name));
        self.keys.extend(self.has_private_role.then(|| Kind::Secret.key(name)));
    }

    /// Adds the agreements with a hint whose items the client cannot read.
    pub(crate) fn add_hint(&mut self, hint: Hint) {
        self.keys.insert(Kind::Unread.key(hint.name()));
        self.keys.extend((!self.has_private_role).then(|| Kind::Unpublished.key(hint.name())));
    }

    /// Returns whether an agreement with one of the keys also has the time and the parties, at the Unix second `now`.
    fn admits(&self, it: &Footprint, now: u64) -> bool {
        it.start <= *self.seconds.end()
            && *self.seconds.start() <= it.end
            && it.expiry.is_none_or(|expiry| now <= expiry)
            && self.parties.is_none_or(|[supplier, customer]| it.supplier == supplier || it.customer == customer)
    }
}

/// The agreements that the table cannot rule out.
#[derive(Default)]
pub(crate) struct Candidates {
    /// Those whose footprints match.
    pub(crate) matching: BTreeSet<u64>,
    /// Those that have changed since the table has read them.
    pub(crate) stale: BTreeSet<u64>,
    /// Those without a row, because the table is full or the node cannot read them.
    pub(crate) missing: BTreeSet<u64>,
    /// The `billedUntil` of each missing one that both parties have signed, and that has not ended.
    pub(crate) missing_in_force: BTreeMap<u64, u64>,
}

impl Candidates {
    /// Searches the table as of the latest block. It reads no agreement. If the table is busy, all are stale.
    pub(crate) fn find(engine: &Agreements, wanted: &Wanted) -> Result<Self> {
        let wait = engine.stores.call_time_max / WAIT_PARTS;
        if let Some(mut state) = engine.cache.table.state.try_lock_for(wait) {
            state.note_backfill(engine.storage());
            match state.mark_stale(engine, Instant::now() + wait) {
                Ok(()) => return Ok(Self::among(&state, wanted, engine.storage().head().header().timestamp)),
                Err(AgreementError::Loading { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        let count = contract(engine, &agreementCountCall {})?;
        Ok(Self { stale: (1..=count).collect(), ..Self::default() })
    }

    fn among(state: &TableState, wanted: &Wanted, now: u64) -> Self {
        let rows = &state.rows;
        let mut matching = ids_under(&rows.by_footprint, &Vec::from_iter(wanted.keys.iter().copied()), ALL_IDS);
        matching.retain(|id| {
            !state.stale.contains(id) && rows.all.get(id).is_some_and(|row| wanted.admits(&row.footprint, now))
        });

        let mut missing = BTreeSet::new();
        let unread = state.stale.iter().filter(|id| !rows.all.contains_key(*id)).count();
        if ((rows.all.len() + unread) as u64) < state.count {
            missing.extend((1..=state.count).filter(|id| !rows.all.contains_key(id) && !state.stale.contains(id)));
        }
        let missing_in_force = missing.iter().filter_map(|id| Some((*id, *state.in_force.get(id)?))).collect();
        Self { matching, stale: state.stale.clone(), missing, missing_in_force }
    }

    /// Reads the stale agreements, each of which then matches, is missing or is ruled out.
    pub(crate) fn read_stale(&mut self, engine: &Agreements, wanted: &Wanted, deadline: Deadline) -> Result<()> {
        let head = Head::new(engine)?;
        let now = engine.storage().head().header().timestamp;
        while let Some(id) = self.stale.pop_last() {
            deadline.check()?;
            match Agreement::without_history(&head, id) {
                Ok(agreement) => {
                    let footprint = Footprint::of(engine, &agreement, wanted.has_private_role)?;
                    if wanted.admits(&footprint, now) && footprint.keys.iter().any(|it| wanted.keys.contains(it)) {
                        self.matching.insert(id);
                    }
                }
                Err(AgreementError::NoHistory { .. }) => {
                    self.missing.insert(id);
                    self.missing_in_force.extend(head.billed_until_if_in_force(id)?.map(|time| (id, time)));
                }
                Err(AgreementError::Unknown { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

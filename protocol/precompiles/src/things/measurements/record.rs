//! [`Measurement`]: a stored measurement and its stages.
//!
//! ```text
//! Measurement at keccak256(id . 39):
//!   +0 hash of the blob with the creator and the terms, +1 stage and times, +2 members and deposit
//!   +3 to +5 the statements of the supplier, the customer and the arbiter, +6 onward the tally of a public device
//! ```
use super::{
    confirmation,
    tally::{Cells, Report, Tally},
    totals::Metering,
};
use crate::{
    Frame, PrecompileError,
    error::{check_limit, not_authorized},
    slots::{Field, offset, word},
    things::{
        MEASUREMENT_COUNT, MEASUREMENTS, Result, custom,
        entry::{EntryKind, MEASURED_BY, Thing},
        private::{self, Hold, Holder, Key, Row, StreamRecord, Table, calling_member},
        queue::QueueEntry,
        uptime::Clock,
        wheel,
    },
};
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolValue;
use pervade_chainspec::params::THINGS_ADDRESS;
use pervade_contracts::{
    IMeasurements::{
        AlreadyStated, MeasurementCreated, MeasurementTerms, Outcome, Stage, UnderMeasurement, UnknownMeasurement,
        WrongStage,
    },
    IPrecompile::Limit,
    private::layout::{narrow, pack, unpack},
};

/// The offset in a fleet's entry of the table of its instances' measurements.
const INSTANCES_MEASURED_BY: u64 = 23;
const HEAD: u64 = 1;
const MEMBERS: u64 = 2;
const STATEMENTS: u64 = 3;
const TALLY: u64 = 6;
const HEAD_BITS: [usize; 5] = [8, 40, 40, 40, 64];
const MEMBER_BITS: [usize; 3] = [32; 3];
const NEEDS_CONFIRMATION: Field = Field::new(96, 1);
const DEPOSIT: Field = Field::new(128, 128);
const STATEMENT_BITS: [usize; 4] = [1, 64, 64, 64];

/// The part that a member has in a measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Supplier,
    Customer,
    Arbiter,
}

/// A measurement. Only [`Self::enter`] changes its stage.
pub(in crate::things) struct Measurement {
    pub(super) id: u64,
    pub(super) creator: Address,
    pub(super) terms: MeasurementTerms,
    pub(super) stage: Stage,
    /// The time of the timer that counts, or zero. Earlier stages may have left others in the wheel.
    pub(super) timer: u64,
    pub(super) closed_at: u64,
    pub(super) last_batch: u64,
    pub(super) needs_confirmation: bool,
    /// The wei for the arbiter's gas, until they are paid out.
    pub(super) deposit: u128,
    /// The uptime at which the stage times out.
    deadline: u64,
    members: [u32; 3],
    slot: U256,
    /// The meters and the tariff of a total, once a message has needed them.
    metering: Option<Metering>,
}

/// The ID of a measurement in the table of a public thing.
struct Listed(u64);

impl Row for Listed {
    fn key(&self) -> Key {
        (U256::from(self.0), B256::ZERO)
    }

    fn words(&self) -> [U256; 2] {
        [U256::from(self.0), U256::ZERO]
    }

    fn from_words([id, _]: [U256; 2]) -> Self {
        Self(id.saturating_to())
    }
}

fn members_word(members: [u32; 3], needs_confirmation: bool, deposit: u128) -> U256 {
    let word = NEEDS_CONFIRMATION.set_u64(pack(MEMBER_BITS, members.map(u64::from)), u64::from(needs_confirmation));
    DEPOSIT.set(word, U256::from(deposit))
}

fn table_of(thing: &Thing) -> Table<Listed> {
    Table::at(offset(thing.slot, MEASURED_BY))
}

fn instances_table_of(fleet: &Thing) -> Table<Listed> {
    Table::at(offset(fleet.slot, INSTANCES_MEASURED_BY))
}

impl Thing {
    /// Reverts if a running measurement depends on the settings of this public thing or fleet. The total of a fleet
    /// leaves its instances free, so that meters can be installed and exchanged.
    pub(in crate::things) fn check_unmeasured(&self, frame: &mut Frame<'_>) -> Result<()> {
        let table = match self.is_measured() {
            true => table_of(self),
            false if self.kind() == EntryKind::Fleet => instances_table_of(self),
            false => return Ok(()),
        };
        table.first(frame)?.map_or(Ok(()), |Listed(measurement)| Err(custom(&UnderMeasurement { measurement })))
    }
}

/// The cells of a tally in the state.
pub(super) struct StoredCells<'f, 'a> {
    frame: &'f mut Frame<'a>,
    first: U256,
}

impl Cells for StoredCells<'_, '_> {
    fn get(&mut self, index: u64) -> Result<U256> {
        self.frame.load(THINGS_ADDRESS, offset(self.first, index))
    }

    fn set(&mut self, index: u64, word: U256) -> Result<()> {
        self.frame.store(THINGS_ADDRESS, offset(self.first, index), word)
    }

    fn charge(&mut self, gas: u64) -> Result<()> {
        self.frame.charge(gas)
    }
}

impl Measurement {
    /// Stores a proposed measurement of the caller, and returns its ID.
    pub(super) fn create(
        frame: &mut Frame<'_>,
        terms: MeasurementTerms,
        members: [u32; 3],
        meters: usize,
    ) -> Result<u64> {
        let id = frame.load(THINGS_ADDRESS, MEASUREMENT_COUNT)?.saturating_add(U256::ONE);
        frame.store(THINGS_ADDRESS, MEASUREMENT_COUNT, id)?;
        let slot = frame.mapping_of(MEASUREMENTS, id)?;
        let event =
            MeasurementCreated { measurement: id.saturating_to(), thing: terms.thing, creator: frame.call().caller };
        let hash = frame.keep_content((event.creator, terms).abi_encode_params())?;
        frame.store(THINGS_ADDRESS, slot, word(hash))?;
        if members != [0; 3] {
            let deposit = confirmation::deposit(frame, meters);
            frame.store(THINGS_ADDRESS, offset(slot, MEMBERS), members_word(members, true, deposit))?;
        }
        frame.emit(THINGS_ADDRESS, &event).map(|()| event.measurement)
    }

    /// Loads a measurement, or reverts.
    pub(super) fn load(frame: &mut Frame<'_>, id: u64) -> Result<Self> {
        let slot = frame.mapping_of(MEASUREMENTS, U256::from(id))?;
        let hash = B256::from(frame.load(THINGS_ADDRESS, slot)?);
        if hash.is_zero() {
            return Err(custom(&UnknownMeasurement { measurement: id }));
        }
        let blob = frame.content(hash)?;
        frame.charge_words(blob.len(), frame.rules().gas.abi_word)?;
        let (creator, terms) =
            <(Address, MeasurementTerms)>::abi_decode_params(&blob).map_err(PrecompileError::internal)?;
        let head = frame.load(THINGS_ADDRESS, offset(slot, HEAD))?;
        let [_, timer, deadline, closed_at, last_batch] = unpack(HEAD_BITS, head);
        let stage = Stage::try_from(head.byte(0)).map_err(PrecompileError::internal)?;
        let packed = frame.load(THINGS_ADDRESS, offset(slot, MEMBERS))?;
        let members = unpack(MEMBER_BITS, packed).map(narrow);
        let (needs_confirmation, deposit) = (NEEDS_CONFIRMATION.is_set(packed), DEPOSIT.get(packed).saturating_to());
        Ok(Self {
            id,
            creator,
            terms,
            stage,
            timer,
            closed_at,
            last_batch,
            needs_confirmation,
            deposit,
            deadline,
            members,
            slot,
            metering: None,
        })
    }

    pub(super) fn save_members(&self, frame: &mut Frame<'_>) -> Result<()> {
        let packed = members_word(self.members, self.needs_confirmation, self.deposit);
        frame.store(THINGS_ADDRESS, offset(self.slot, MEMBERS), packed)
    }

    /// Loads the measurements that count the messages of a public thing.
    pub(in crate::things) fn all_of(frame: &mut Frame<'_>, thing: &Thing) -> Result<Vec<Self>> {
        table_of(thing).rows(frame)?.into_iter().map(|Listed(id)| Self::load(frame, id)).collect()
    }

    /// Counts a message of a public thing.
    pub(in crate::things) fn add(
        &mut self,
        frame: &mut Frame<'_>,
        name: B256,
        thing: &Thing,
        report: Report<'_>,
    ) -> Result<()> {
        frame.charge(frame.rules().gas.trigger_step)?;
        if self.terms.is_total() {
            return self.add_to_total(frame, name, thing, report);
        }
        let has_arrived = self.tally(frame).add(report)?;
        if has_arrived && self.stage == Stage::Measuring { self.enter(frame, Stage::Grace) } else { Ok(()) }
    }

    fn add_to_total(&mut self, frame: &mut Frame<'_>, name: B256, thing: &Thing, report: Report<'_>) -> Result<()> {
        frame.charge(frame.rules().gas.trigger_match.saturating_mul(report.observations.len() as u64))?;
        if !report.observations.iter().any(|it| self.terms.evidence().contains(&(it.time_ms / 1_000))) {
            return Ok(());
        }
        let metering = self.metering.take().map_or_else(|| Metering::load(frame, self.id), Ok)?;
        for (number, source) in metering.sources_of(|device| device == name) {
            if thing.has_key_of(frame, source)? {
                metering.add(&mut self.cells(frame), number, report)?;
            }
        }
        self.metering = Some(metering);
        Ok(())
    }

    pub(super) fn cells<'f, 'a>(&self, frame: &'f mut Frame<'a>) -> StoredCells<'f, 'a> {
        StoredCells { frame, first: offset(self.slot, TALLY) }
    }

    pub(super) fn tally<'f, 'a>(&self, frame: &'f mut Frame<'a>) -> Tally<'_, StoredCells<'f, 'a>> {
        Tally { terms: &self.terms, rules: frame.rules(), cells: self.cells(frame) }
    }

    pub(super) const fn member(&self, role: Role) -> u32 {
        self.members[role as usize]
    }

    pub(super) const fn is_private(&self) -> bool {
        self.member(Role::Arbiter) != 0
    }

    pub(super) const fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Final | Stage::Canceled)
    }

    pub(super) const fn is_in_arbitration(&self) -> bool {
        matches!(self.stage, Stage::Collecting | Stage::Ruling)
    }

    pub(super) fn require_stage(&self, is_right: bool) -> Result<()> {
        if is_right { Ok(()) } else { Err(custom(&WrongStage { stage: self.stage })) }
    }

    pub(super) fn statement_slot(&self, role: Role) -> U256 {
        offset(self.slot, STATEMENTS.saturating_add(role as u64))
    }

    /// Returns a member's statement. That of a total is in a blob, and has an empty outcome here.
    pub(super) fn statement(&self, frame: &mut Frame<'_>, role: Role) -> Result<Option<Outcome>> {
        let word = frame.load(THINGS_ADDRESS, self.statement_slot(role))?;
        let [_, exposed, gap, arrival] = if self.terms.is_total() { [0; 4] } else { unpack(STATEMENT_BITS, word) };
        Ok((!word.is_zero()).then_some(Outcome { exposedSeconds: exposed, gapSeconds: gap, arrivalTime: arrival }))
    }

    /// Returns the role of the caller's member, or reverts if it may not state the outcome now.
    pub(super) fn stating_role(&self, frame: &mut Frame<'_>) -> Result<Role> {
        let member = calling_member(frame)?;
        let role = [Role::Supplier, Role::Customer, Role::Arbiter].into_iter().find(|it| self.member(*it) == member);
        let role = role.ok_or_else(|| not_authorized(frame.call().caller))?;
        self.require_stage(self.is_in_arbitration() || (self.stage == Stage::Stating && role != Role::Arbiter))?;
        if self.statement(frame, role)?.is_some() { Err(custom(&AlreadyStated { member })) } else { Ok(role) }
    }

    pub(super) fn state_outcome(&mut self, frame: &mut Frame<'_>, role: Role, outcome: &Outcome) -> Result<()> {
        let fields = [1, outcome.exposedSeconds, outcome.gapSeconds, outcome.arrivalTime];
        self.state(frame, role, pack(STATEMENT_BITS, fields))
    }

    /// Stores a statement, which is a word other than zero, and moves on if it decides the outcome or is contested.
    pub(super) fn state(&mut self, frame: &mut Frame<'_>, role: Role, statement: U256) -> Result<()> {
        frame.store(THINGS_ADDRESS, self.statement_slot(role), statement)?;
        if role == Role::Arbiter {
            let caller = frame.call().caller;
            self.pay_deposit(frame, caller)?;
        }
        let other = if role == Role::Supplier { Role::Customer } else { Role::Supplier };
        let other = frame.load(THINGS_ADDRESS, self.statement_slot(other))?;
        if role == Role::Arbiter || other == statement {
            self.enter(frame, Stage::Final)
        } else if self.stage == Stage::Stating && !other.is_zero() {
            self.enter(frame, Stage::Collecting)
        } else {
            Ok(())
        }
    }

    /// Moves to a later stage. This also runs while a block is planned, so it emits no logs.
    pub(super) fn enter(&mut self, frame: &mut Frame<'_>, stage: Stage) -> Result<()> {
        let was_in_arbitration = self.is_in_arbitration();
        let before = std::mem::replace(&mut self.stage, stage);
        if self.is_over() && !was_in_arbitration {
            self.pay_deposit(frame, self.terms.customer)?;
        }
        if before == Stage::Grace {
            self.closed_at = frame.call().block_timestamp;
        }
        if stage == Stage::Stating {
            self.last_batch = private::stream(frame, self.terms.thing)?.batches;
        }
        if self.is_private() {
            self.update_hold(frame)?;
        } else if stage == Stage::Measuring || (self.is_over() && before != Stage::Proposed) {
            self.update_thing(frame)?;
        }
        let seconds = match stage {
            Stage::Measuring => return self.save(frame, self.terms.endTime),
            Stage::Grace => self.terms.graceSeconds,
            Stage::Stating | Stage::Collecting => self.terms.responseSeconds,
            _ => return self.save(frame, 0),
        };
        self.start_deadline(frame, seconds)
    }

    /// Stores the stage, with a deadline that is `seconds` of uptime from now.
    pub(super) fn start_deadline(&mut self, frame: &mut Frame<'_>, seconds: u32) -> Result<()> {
        let clock = Clock::load(frame)?;
        self.deadline = clock.set_deadline(frame, seconds)?;
        self.save(frame, clock.earliest_time(self.deadline))
    }

    /// Stores the stage, and sets a timer unless `timer` is zero.
    fn save(&mut self, frame: &mut Frame<'_>, timer: u64) -> Result<()> {
        self.timer = timer;
        if timer != 0 {
            wheel::put(frame, timer, self.creator, QueueEntry::Deadline(self.id))?;
        }
        let fields = [self.stage as u64, timer, self.deadline, self.closed_at, self.last_batch];
        frame.store(THINGS_ADDRESS, offset(self.slot, HEAD), pack(HEAD_BITS, fields))
    }

    /// Attaches the measurement to its public thing and locks the thing's settings, or undoes that once it is over.
    fn update_thing(&self, frame: &mut Frame<'_>) -> Result<()> {
        let mut thing = Thing::at(frame, self.terms.thing)?;
        let (table, row) = (table_of(&thing), Listed(self.id));
        let of_fleet = thing.fleet().map(|_| instances_table_of(&thing.settings()));
        for table in std::iter::once(&table).chain(&of_fleet) {
            if self.is_over() {
                table.remove(frame, row.key())?;
            } else {
                table.put(frame, &row)?;
            }
        }
        let count = table.count(frame)?;
        check_limit(Limit::Measurements, count, frame.rules().limits.thing_measurements_max)?;
        thing.set_measured(frame, count != 0)
    }

    /// Keeps the readings of a private device from erasure, and shares them with the members that need them now.
    fn update_hold(&self, frame: &mut Frame<'_>) -> Result<()> {
        let stream = StreamRecord::load(frame, self.terms.thing)?;
        let holder = Holder::Measurement {
            id: self.id,
            arbiter: self.member(Role::Arbiter),
            is_in_arbitration: self.is_in_arbitration(),
        };
        if self.is_over() {
            return stream.release_hold(frame, holder);
        }
        let hold = Hold {
            holder,
            device: if self.terms.is_total() { self.terms.device } else { self.terms.source() },
            counterparty: self.member(Role::Customer),
            start_time: self.terms.evidence().start,
            expiry: self.terms.evidence().end,
        };
        stream.put_hold(frame, &hold)
    }
}

/// Checks an expired timer. This follows the block's transactions, so those of the last proposer still count.
pub(in crate::things) fn check_deadline(frame: &mut Frame<'_>, id: u64) -> Result<()> {
    let (mut measurement, clock) = (Measurement::load(frame, id)?, Clock::load(frame)?);
    if !(1..=frame.call().block_timestamp).contains(&measurement.timer) {
        return Ok(());
    }
    let next = match measurement.stage {
        Stage::Measuring if measurement.needs_confirmation => Stage::Canceled,
        Stage::Measuring => Stage::Grace,
        _ if !clock.has_passed(measurement.deadline) => {
            return measurement.save(frame, clock.earliest_time(measurement.deadline));
        }
        Stage::Final => return measurement.save(frame, 0),
        Stage::Grace if measurement.is_private() => Stage::Stating,
        Stage::Grace => Stage::Final,
        Stage::Stating => Stage::Collecting,
        _ => Stage::Ruling,
    };
    measurement.enter(frame, next)
}

//! The ownership of databases and the write access of other accounts.
//!
//! ```text
//! Database  +0 bits 0-159 owner, 160-191 term (number of ownership transfers), 192-199 event level, 200 exists
//!           +1 the account to which ownership is offered
//!           +2 mapping(uint256 term => Writer[])
//!           +3 mapping(bytes32 writer => uint256)   position in that list, starting at 1;
//!              writer: keccak256(abi.encode(uint256 term, bytes32 table, address account))
//!           +4 mapping(address => the tables that grow when it accepts)   growth.rs
//! Writer    +0 address account   +1 bytes32 table
//! ```
//!
//! Ownership is transferred in two steps: the owner makes an offer, and the recipient accepts it. Writers belong to a
//! term, so a new owner starts without writers.
use super::{DATABASES, IContractDatabase, Result, emit, growth, load, page_entries, store};
use crate::{
    Frame, PrecompileError,
    error::not_authorized,
    slots::{self, Field},
};
use IContractDatabase::Events;
use alloy_primitives::{Address, B256, U256};
use alloy_sol_types::SolValue;

const OWNER: Field = Field::new(0, 160);
const TERM: Field = Field::new(160, 32);
const EVENTS: Field = Field::new(192, 8);
const OPEN: Field = Field::new(200, 1);

/// An existing database.
#[derive(Debug, Clone, Copy)]
pub(super) struct Database {
    pub(super) id: B256,
    slot: U256,
    head: U256,
}

impl Database {
    fn find(frame: &mut Frame<'_>, id: B256) -> Result<Option<Self>> {
        let slot = frame.mapping(DATABASES, id)?;
        let head = load(frame, slot)?;
        Ok((!head.is_zero()).then_some(Self { id, slot, head }))
    }

    pub(super) fn load(frame: &mut Frame<'_>, id: B256) -> Result<Self> {
        let unknown = || PrecompileError::custom(&IContractDatabase::UnknownDatabase { database: id });
        Self::find(frame, id)?.ok_or_else(unknown)
    }

    /// Loads a database that the caller owns.
    ///
    /// # Errors
    /// Reverts with `UnknownDatabase`, or with `NotAuthorized` if another account owns it.
    pub(super) fn owned(frame: &mut Frame<'_>, id: B256) -> Result<Self> {
        let database = Self::load(frame, id)?;
        if database.owner() != frame.call().caller {
            return Err(not_authorized(frame.call().caller));
        }
        Ok(database)
    }

    /// Loads a database in which the caller may write the table or series with this name.
    ///
    /// # Errors
    /// Reverts with `UnknownDatabase` or `NotAuthorized`.
    pub(super) fn writable(frame: &mut Frame<'_>, id: B256, table: B256) -> Result<Self> {
        let database = Self::load(frame, id)?;
        let caller = frame.call().caller;
        if !database.can_write(frame, table, caller)? {
            return Err(not_authorized(frame.call().caller));
        }
        Ok(database)
    }

    /// Returns the level of detail of the database's events.
    pub(super) fn events(&self) -> Events {
        Events::try_from(EVENTS.get(self.head).byte(0)).unwrap_or(Events::Keys)
    }

    /// Returns the slot of the growth that the caller has planned.
    pub(super) fn planned_growth(&self, frame: &mut Frame<'_>) -> Result<U256> {
        frame.mapping_of_account(slots::offset(self.slot, 4), frame.call().caller)
    }

    fn owner(&self) -> Address {
        OWNER.get_address(self.head)
    }

    fn can_write(&self, frame: &mut Frame<'_>, table: B256, account: Address) -> Result<bool> {
        if self.owner() == account {
            return Ok(true);
        }
        let position = self.position_slot(frame, table, account)?;
        Ok(!load(frame, position)?.is_zero())
    }

    fn term(&self) -> U256 {
        TERM.get(self.head)
    }

    /// Returns the slot of the current term's list of writers.
    fn list(&self, frame: &mut Frame<'_>) -> Result<U256> {
        frame.mapping_of(slots::offset(self.slot, 2), self.term())
    }

    fn position_slot(&self, frame: &mut Frame<'_>, table: B256, account: Address) -> Result<U256> {
        let writer = frame.keccak(&(self.term(), table, account).abi_encode())?;
        frame.mapping(slots::offset(self.slot, 3), writer)
    }
}

/// Creates a database that the caller owns.
pub(super) fn open(frame: &mut Frame<'_>, call: IContractDatabase::openCall) -> Result<B256> {
    let owner = frame.call().caller;
    let id = frame.keccak(&(owner, call.salt).abi_encode())?;
    if Database::find(frame, id)?.is_some() {
        return Err(PrecompileError::custom(&IContractDatabase::AlreadyOpen { database: id }));
    }
    let slot = frame.mapping(DATABASES, id)?;
    store(frame, slot, OPEN.set_u64(OWNER.set_address(U256::ZERO, owner), 1))?;
    emit(frame, &IContractDatabase::OwnerSet { database: id, owner })?;
    Ok(id)
}

/// Returns the owner of a database, or the zero address if it does not exist.
pub(super) fn owner_of(frame: &mut Frame<'_>, call: IContractDatabase::ownerOfCall) -> Result<Address> {
    Ok(Database::find(frame, call.database)?.map_or(Address::ZERO, |database| database.owner()))
}

/// Offers ownership to another account. The zero address withdraws the offer.
pub(super) fn offer(
    frame: &mut Frame<'_>,
    call: IContractDatabase::offerCall,
) -> Result<IContractDatabase::offerReturn> {
    let database = Database::owned(frame, call.database)?;
    store(frame, slots::offset(database.slot, 1), slots::address_word(call.to))?;
    emit(frame, &IContractDatabase::Offered { database: database.id, to: call.to })?;
    Ok(IContractDatabase::offerReturn {})
}

/// Transfers ownership to the caller, to whom it must have been offered. The previous owner's writers lose their
/// access.
pub(super) fn accept(
    frame: &mut Frame<'_>,
    call: IContractDatabase::acceptCall,
) -> Result<IContractDatabase::acceptReturn> {
    let database = Database::load(frame, call.database)?;
    let offered = slots::offset(database.slot, 1);
    let owner = frame.call().caller;
    let to = load(frame, offered)?;
    if to.is_zero() || to != slots::address_word(owner) {
        return Err(not_authorized(frame.call().caller));
    }
    store(frame, offered, U256::ZERO)?;
    let head = TERM.set(OWNER.set_address(database.head, owner), database.term().saturating_add(U256::ONE));
    store(frame, database.slot, head)?;
    emit(frame, &IContractDatabase::OwnerSet { database: database.id, owner })?;
    if frame.rules().features.growing_tables {
        growth::apply_planned(frame, &database)?;
    }
    Ok(IContractDatabase::acceptReturn {})
}

/// Sets the level of detail of the database's events.
pub(super) fn set_events(
    frame: &mut Frame<'_>,
    call: IContractDatabase::setEventsCall,
) -> Result<IContractDatabase::setEventsReturn> {
    let database = Database::owned(frame, call.database)?;
    store(frame, database.slot, EVENTS.set_u64(database.head, u64::from(call.events as u8)))?;
    emit(frame, &IContractDatabase::EventsSet { database: database.id, events: call.events })?;
    Ok(IContractDatabase::setEventsReturn {})
}

/// Grants or revokes an account's write access to one table or series.
pub(super) fn set_writer(
    frame: &mut Frame<'_>,
    call: IContractDatabase::setWriterCall,
) -> Result<IContractDatabase::setWriterReturn> {
    let IContractDatabase::setWriterCall { database, table, account, allowed } = call;
    let database = Database::owned(frame, database)?;
    let list = database.list(frame)?;
    let first = frame.elements(list)?;
    let count = load(frame, list)?;
    let position_slot = database.position_slot(frame, table, account)?;
    let position = load(frame, position_slot)?;
    if allowed && position.is_zero() {
        write_element(frame, first, count, slots::address_word(account), slots::word(table))?;
        store(frame, position_slot, count.saturating_add(U256::ONE))?;
        store(frame, list, count.saturating_add(U256::ONE))?;
    }
    if !allowed && !position.is_zero() {
        // Move the last element into the gap.
        let last = count.saturating_sub(U256::ONE);
        if position != count {
            let (moved_account, moved_table) = read_element(frame, first, last)?;
            write_element(frame, first, position.saturating_sub(U256::ONE), moved_account, moved_table)?;
            let moved_slot =
                database.position_slot(frame, moved_table.into(), Address::from_word(moved_account.into()))?;
            store(frame, moved_slot, position)?;
        }
        write_element(frame, first, last, U256::ZERO, U256::ZERO)?;
        store(frame, position_slot, U256::ZERO)?;
        store(frame, list, last)?;
    }
    emit(frame, &IContractDatabase::WriterSet { database: database.id, table, account, allowed })?;
    Ok(IContractDatabase::setWriterReturn {})
}

/// Returns a page of the accounts with write access, excluding the owner.
pub(super) fn writers(
    frame: &mut Frame<'_>,
    call: IContractDatabase::writersCall,
) -> Result<IContractDatabase::writersReturn> {
    let database = Database::load(frame, call.database)?;
    let list = database.list(frame)?;
    let first = frame.elements(list)?;
    let count = load(frame, list)?;
    let mut page = IContractDatabase::writersReturn { accounts: Vec::new(), tables: Vec::new(), next: call.cursor };
    while page.next < count && page.accounts.len() < page_entries(frame, call.limit) {
        let (account, table) = read_element(frame, first, page.next)?;
        page.accounts.push(Address::from_word(account.into()));
        page.tables.push(table.into());
        page.next = page.next.saturating_add(U256::ONE);
    }
    if page.next >= count {
        page.next = U256::ZERO;
    }
    Ok(page)
}

fn element(first: U256, position: U256) -> U256 {
    first.wrapping_add(position.wrapping_shl(1))
}

fn read_element(frame: &mut Frame<'_>, first: U256, position: U256) -> Result<(U256, U256)> {
    let slot = element(first, position);
    Ok((load(frame, slot)?, load(frame, slots::offset(slot, 1))?))
}

fn write_element(frame: &mut Frame<'_>, first: U256, position: U256, account: U256, table: U256) -> Result<()> {
    let slot = element(first, position);
    store(frame, slot, account)?;
    store(frame, slots::offset(slot, 1), table)
}

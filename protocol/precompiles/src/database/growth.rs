//! The ABI functions with which a table gains columns and indexes.
//!
//! ```text
//! (database + 4)[account]   +0 the number of tables that grow when the account accepts the database
//!                           +1 + 2 i the name of table i      +2 + 2 i the hash of the blob of its columns
//! ```
use super::{
    Database, IContractDatabase as abi, Result, emit,
    indexes::Indexes,
    layout::Layout,
    load, page_entries, store,
    table_functions::{read_columns, write_columns},
    tables::Table,
};
use crate::{Frame, PrecompileError, error::check_limit, slots};
use abi::GrowthFault;
use alloy_primitives::{B256, U256};
use pervade_contracts::{Column, ColumnIndex, IPrecompile::Limit};

pub(super) fn grow(frame: &mut Frame<'_>, call: abi::growCall) -> Result<abi::growReturn> {
    Database::owned(frame, call.database)?;
    if let Some(growth) = Growth::plan(frame, call.database, call.table, &call.columns)? {
        growth.apply(frame)?;
    }
    Ok(abi::growReturn {})
}

pub(super) fn grow_on_accept(frame: &mut Frame<'_>, call: abi::growOnAcceptCall) -> Result<abi::growOnAcceptReturn> {
    let database = Database::load(frame, call.database)?;
    if Growth::plan(frame, call.database, call.table, &call.columns)?.is_some() {
        let list = database.planned_growth(frame)?;
        let position = load(frame, list)?.saturating_to::<usize>();
        let count = position.saturating_add(1);
        check_limit(Limit::BatchItems, count, frame.rules().limits.database_writes_max)?;
        store(frame, list, U256::from(count))?;

        let entry = entry_slot(list, position);
        let hash = frame.keep_content(call.columns.into_bytes())?;
        store(frame, entry, slots::word(call.table))?;
        store(frame, slots::offset(entry, 1), slots::word(hash))?;
    }
    Ok(abi::growOnAcceptReturn {})
}

/// Makes the tables grow for which the caller, who has just accepted the database, has called `growOnAccept`.
pub(super) fn apply_planned(frame: &mut Frame<'_>, database: &Database) -> Result<()> {
    let list = database.planned_growth(frame)?;
    let count = load(frame, list)?.saturating_to::<usize>();
    for position in 0..count {
        let entry = entry_slot(list, position);
        let name = load(frame, entry)?.into();
        let hash = load(frame, slots::offset(entry, 1))?;
        let columns = frame.content(B256::from(hash))?;
        if let Some(growth) = Growth::plan(frame, database.id, name, &String::from_utf8_lossy(&columns))? {
            growth.apply(frame)?;
        }
        store(frame, entry, U256::ZERO)?;
        store(frame, slots::offset(entry, 1), U256::ZERO)?;
    }
    store(frame, list, U256::ZERO)
}

fn entry_slot(list: U256, position: usize) -> U256 {
    slots::offset(list, 1).wrapping_add(U256::from(position.saturating_mul(2)))
}

pub(super) fn fill_indexes(frame: &mut Frame<'_>, call: abi::fillIndexesCall) -> Result<U256> {
    let mut table = Table::find(frame, call.database, call.table)?;
    table.fill_index(frame, page_entries(frame, call.limit)).map(U256::from)
}

/// A valid change of a table's declaration.
struct Growth {
    database: B256,
    name: B256,
    table: Table,
    before: Vec<Column>,
    columns: Vec<Column>,
    text: String,
    indexes: Vec<abi::Index>,
}

impl Growth {
    /// Merges columns into those of a table. Returns `None` if the table already has all columns and indexes, as it does
    /// for an earlier version of a contract.
    fn plan(frame: &mut Frame<'_>, database: B256, name: B256, wanted: &str) -> Result<Option<Self>> {
        let limits = &frame.rules().limits;
        check_limit(Limit::ColumnsBytes, wanted.len(), limits.database_columns_bytes_max)?;
        let table = Table::find(frame, database, name)?;
        let declared = read_columns(frame, &table)?;
        let before = if declared.is_empty() { Vec::new() } else { parse(frame, &declared)? };
        let existing = Indexes::load(frame, table.slot)?.to_abi();

        let mut columns = before.clone();
        let mut indexes = Vec::new();
        for (position, column) in parse(frame, wanted)?.into_iter().enumerate() {
            let index = index_of(&column).filter(|index| !existing.contains(index));
            match columns.get_mut(position) {
                Some(known) if (&known.name, known.kind) != (&column.name, column.kind) => {
                    return Err(invalid_growth(GrowthFault::ChangedColumn));
                }
                Some(known) if index.is_some() => known.index = column.index,
                Some(_) => {}
                None => columns.push(column),
            }
            indexes.extend(index);
        }
        if columns.len() == before.len() && indexes.is_empty() {
            return Ok(None);
        }

        let text = columns.iter().map(Column::to_string).collect::<Vec<_>>().join(", ");
        check_limit(Limit::ColumnsBytes, text.len(), limits.database_columns_bytes_max)?;
        check_limit(Limit::Indexes, existing.len().saturating_add(indexes.len()), limits.database_indexes_max)?;
        Ok(Some(Self { database, name, table, before, columns, text, indexes }))
    }

    fn apply(mut self, frame: &mut Frame<'_>) -> Result<()> {
        Layout::grow(frame, self.table.slot, &self.before, &self.columns)?;
        self.table.grow(frame, &self.indexes)?;
        write_columns(frame, &self.table, &self.text)?;
        emit(frame, &abi::Declared { database: self.database, table: self.name, columns: self.text })
    }
}

fn parse(frame: &mut Frame<'_>, text: &str) -> Result<Vec<Column>> {
    frame.charge(frame.rules().work.compile_byte.saturating_mul(u64::try_from(text.len()).unwrap_or(u64::MAX)))?;
    let unreadable = abi::InvalidGrowth { fault: GrowthFault::Unreadable };
    Column::parse_all(text).map_err(|error| PrecompileError::with_diagnostic(&unreadable, error))
}

fn index_of(column: &Column) -> Option<abi::Index> {
    let kind = match column.index {
        ColumnIndex::None => return None,
        ColumnIndex::Equal => abi::IndexKind::Equal,
        ColumnIndex::Unique => abi::IndexKind::Unique,
        ColumnIndex::Sorted => abi::IndexKind::Sorted,
    };
    Some(abi::Index { kind, offset: column.offset.try_into().ok()?, length: column.kind.bytes()?.try_into().ok()? })
}

fn invalid_growth(fault: GrowthFault) -> PrecompileError {
    PrecompileError::custom(&abi::InvalidGrowth { fault })
}

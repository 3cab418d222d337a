//! The ABI functions for tables.
use super::{
    Database, IContractDatabase as abi, Result, emit, emit_removal, emit_write,
    indexes::Indexes,
    load, no_value,
    rows::Span,
    store,
    tables::{FieldWrite, Page, Table},
};
use crate::{
    Frame,
    error::{check_limit, check_same_length},
    slots,
};
use alloy_primitives::{B256, Bytes, U256};
use pervade_contracts::IPrecompile::Limit;

pub(super) fn declare(frame: &mut Frame<'_>, call: abi::declareCall) -> Result<abi::declareReturn> {
    let abi::declareCall { database, table: name, columns, indexes } = call;
    Database::owned(frame, database)?;
    check_limit(Limit::ColumnsBytes, columns.len(), frame.rules().limits.database_columns_bytes_max)?;
    check_limit(Limit::Indexes, indexes.len(), frame.rules().limits.database_indexes_max)?;
    let mut table = Table::find(frame, database, name)?;
    table.declare(frame, !indexes.is_empty())?;
    Indexes::declare(frame, table.slot, &indexes)?;
    write_columns(frame, &table, &columns)?;
    emit(frame, &abi::Declared { database, table: name, columns })?;
    Ok(abi::declareReturn {})
}

pub(super) fn columns_of(frame: &mut Frame<'_>, call: abi::columnsOfCall) -> Result<abi::columnsOfReturn> {
    let table = Table::find(frame, call.database, call.table)?;
    let columns = read_columns(frame, &table)?;
    Ok(abi::columnsOfReturn { columns, indexes: Indexes::load(frame, table.slot)?.to_abi() })
}

/// Stores the column declaration.
pub(super) fn write_columns(frame: &mut Frame<'_>, table: &Table, columns: &str) -> Result<()> {
    let hash = frame.keep_content(Bytes::copy_from_slice(columns.as_bytes()))?;
    store(frame, slots::offset(table.slot, 2), slots::word(hash))
}

/// Returns the column declaration, or an empty string if the table has none.
pub(super) fn read_columns(frame: &mut Frame<'_>, table: &Table) -> Result<String> {
    let hash = load(frame, slots::offset(table.slot, 2))?;
    let text = if hash.is_zero() { Bytes::new() } else { frame.content(B256::from(hash))? };
    Ok(String::from_utf8_lossy(&text).into_owned())
}

pub(super) fn add(frame: &mut Frame<'_>, call: abi::addCall) -> Result<B256> {
    let abi::addCall { database, table, value } = call;
    let writable = Database::writable(frame, database, table)?;
    let key = Table::find(frame, database, table)?.add(frame, &value)?;
    emit_write(frame, &writable, table, key, || abi::Written { database, table, key, value })?;
    Ok(key)
}

pub(super) fn put(frame: &mut Frame<'_>, call: abi::putCall) -> Result<abi::putReturn> {
    let abi::putCall { database, table, key, value } = call;
    let writable = Database::writable(frame, database, table)?;
    Table::find(frame, database, table)?.put(frame, key, &value)?;
    emit_write(frame, &writable, table, key, || abi::Written { database, table, key, value })?;
    Ok(abi::putReturn {})
}

pub(super) fn put_many(frame: &mut Frame<'_>, call: abi::putManyCall) -> Result<abi::putManyReturn> {
    let abi::putManyCall { database, table: name, keys, values } = call;
    let writable = Database::writable(frame, database, name)?;
    check_same_length(keys.len(), values.len())?;
    check_limit(Limit::BatchItems, keys.len(), frame.rules().limits.database_writes_max)?;
    let mut table = Table::find(frame, database, name)?;
    for (key, value) in keys.into_iter().zip(values) {
        table.put(frame, key, &value)?;
        emit_write(frame, &writable, name, key, || abi::Written { database, table: name, key, value })?;
    }
    Ok(abi::putManyReturn {})
}

pub(super) fn get(frame: &mut Frame<'_>, call: abi::getCall) -> Result<Bytes> {
    let row = Table::find(frame, call.database, call.table)?.row(frame, call.key)?;
    row.value(frame)?.ok_or_else(no_value)
}

pub(super) fn get_many(frame: &mut Frame<'_>, call: abi::getManyCall) -> Result<Vec<Bytes>> {
    check_limit(Limit::BatchItems, call.keys.len(), frame.rules().limits.database_keys_max)?;
    let table = Table::find(frame, call.database, call.table)?;
    values(frame, &table, &call.keys)
}

fn values(frame: &mut Frame<'_>, table: &Table, keys: &[B256]) -> Result<Vec<Bytes>> {
    let mut values = Vec::with_capacity(keys.len());
    for key in keys {
        let row = table.row(frame, *key)?;
        values.push(row.value(frame)?.unwrap_or_default());
    }
    Ok(values)
}

pub(super) fn exists(frame: &mut Frame<'_>, call: abi::existsCall) -> Result<bool> {
    Ok(Table::find(frame, call.database, call.table)?.row(frame, call.key)?.exists())
}

pub(super) fn remove(frame: &mut Frame<'_>, call: abi::removeCall) -> Result<abi::removeReturn> {
    let abi::removeCall { database, table, key } = call;
    let writable = Database::writable(frame, database, table)?;
    if !Table::find(frame, database, table)?.remove(frame, key)? {
        return Err(no_value());
    }
    emit_removal(frame, &writable, &abi::Removed { database, table, key })?;
    Ok(abi::removeReturn {})
}

pub(super) fn count(frame: &mut Frame<'_>, call: abi::countCall) -> Result<U256> {
    Ok(U256::from(Table::find(frame, call.database, call.table)?.count(frame)?))
}

pub(super) fn field(frame: &mut Frame<'_>, call: abi::fieldCall) -> Result<U256> {
    let field = Span::new(call.offset, call.length)?;
    let table = Table::find(frame, call.database, call.table)?;
    let row = table.row(frame, call.key)?;
    if !row.exists() {
        return Err(no_value());
    }
    table.field(frame, &row, field)
}

pub(super) fn set_field(frame: &mut Frame<'_>, call: abi::setFieldCall) -> Result<abi::setFieldReturn> {
    let abi::setFieldCall { database, table, key, offset, length, value } = call;
    let field = Span::new(offset, length)?;
    let writable = Database::writable(frame, database, table)?;
    match Table::find(frame, database, table)?.set_field(frame, key, field, value)? {
        FieldWrite::NoRow => return Err(no_value()),
        FieldWrite::InPlace => {
            let written = || abi::FieldWritten { database, table, key, offset, length, value };
            emit_write(frame, &writable, table, key, written)?;
        }
        // An indexer that patches its copy of the row could not apply the field alone.
        FieldWrite::WholeRow(value) => {
            emit_write(frame, &writable, table, key, || abi::Written { database, table, key, value })?;
        }
    }
    Ok(abi::setFieldReturn {})
}

pub(super) fn scan(frame: &mut Frame<'_>, call: abi::scanCall) -> Result<abi::scanReturn> {
    let page = Page { cursor: call.cursor, limit: call.limit, newest_first: false };
    let (keys, next) = Table::find(frame, call.database, call.table)?.scan(frame, page)?;
    Ok(abi::scanReturn { keys, next })
}

pub(super) fn rows(frame: &mut Frame<'_>, call: abi::rowsCall) -> Result<abi::rowsReturn> {
    let page = Page { cursor: call.cursor, limit: call.limit, newest_first: call.newestFirst };
    let mut table = Table::find(frame, call.database, call.table)?;
    let (keys, next) = table.scan(frame, page)?;
    Ok(abi::rowsReturn { values: values(frame, &table, &keys)?, keys, next })
}

pub(super) fn column(frame: &mut Frame<'_>, call: abi::columnCall) -> Result<abi::columnReturn> {
    let field = Span::new(call.offset, call.length)?;
    let page = Page { cursor: call.cursor, limit: call.limit, newest_first: false };
    let mut table = Table::find(frame, call.database, call.table)?;
    let (keys, next) = table.scan(frame, page)?;
    let mut fields = Vec::with_capacity(keys.len().saturating_mul(field.length));
    for key in keys {
        let row = table.row(frame, key)?;
        let found = table.field(frame, &row, field)?;
        fields.extend(found.to_be_bytes::<32>().into_iter().skip(32usize.saturating_sub(field.length)));
    }
    Ok(abi::columnReturn { fields: fields.into(), next })
}

pub(super) fn find(frame: &mut Frame<'_>, call: abi::findCall) -> Result<abi::findReturn> {
    let page = Page { cursor: call.cursor, limit: call.limit, newest_first: call.newestFirst };
    let mut table = Table::find(frame, call.database, call.table)?;
    let last = table.last_number(frame)?;
    let indexes = Indexes::load(frame, table.slot)?;
    let (numbers, next) = indexes.find(frame, call.index, call.from, call.to, last, page)?;
    let mut keys = Vec::with_capacity(numbers.len());
    for number in numbers {
        keys.push(table.key(frame, number)?);
    }
    Ok(abi::findReturn { values: values(frame, &table, &keys)?, keys, next })
}

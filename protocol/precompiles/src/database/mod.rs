//! The Contract Database precompile: storage that outlives the contracts that write it, and verification of off-chain
//! data.
//!
//! ```text
//! open, offer, accept ──► owners     ownership and write access
//! add, put, find, ...  ──► tables     rows by key and in insertion order
//!                      │  ├─► rows       a value in a slot or a blob
//!                      │  └─► indexes    rows by field
//! grow, fillIndexes    ──► growth     further columns and indexes, whose places `layout` finds
//! append, range, ...   ──► series     entries by time, packed into chunks
//!                      └────► ordered_set   successor and predecessor queries in a bounded number of slots
//! setProvider          ──► providers  the keys and policies that verify a thing's data
//! verify...            ──► proofs     verification of content and attestation tokens
//! proveSegment         ──► segments   the proven parts of large blocks
//! fetch...             ──► fetch      the same verification for responses to requests
//! ```
//!
//! The account's storage follows Solidity's layout:
//!
//! ```text
//! slot  content
//! 0     mapping(bytes32 database => Database)                                  owners.rs
//! 1     mapping(bytes32 database => mapping(bytes32 table => Table))           tables.rs
//! 2     mapping(bytes32 database => mapping(bytes32 series => Series))         series.rs
//! 3     mapping(bytes32 provider => Provider)                                  providers.rs
//! 4     mapping(bytes32 digest => Block)                                       segments.rs
//! ```
//!
//! The number of slots that a function accesses does not grow with the size of a table or series, because
//! [`ordered_set`] has a fixed number of levels. Reads need no permission, since the state of a chain is public.
mod chunks;
mod fetch;
mod freshness;
mod growth;
mod indexes;
mod layout;
mod ordered_set;
mod owners;
mod proofs;
mod providers;
mod queries;
mod rows;
mod segments;
mod series;
mod series_functions;
mod table_functions;
mod tables;
#[cfg(test)]
mod tests;
mod units;
mod values;

pub(crate) use fetch::{ProvedData, content_data, proved_data};
pub(crate) use freshness::{Question, admit_payload};
pub use queries::{DatabaseEntry, DatabasePage, DatabaseRow, EntriesPage, SeriesQuery, entries, page};

use crate::{
    Access, Frame, Precompile, PrecompileError,
    error::{limit_exceeded, no_value},
};
use IContractDatabase::Events;
use alloy_primitives::{B256, Bytes, U256};
use alloy_sol_types::{SolCall, SolEvent};
use owners::Database;
use pervade_chainspec::params::CONTRACT_DATABASE_ADDRESS;
use pervade_contracts::IContractDatabase;

type Result<T> = std::result::Result<T, PrecompileError>;

const DATABASES: U256 = U256::ZERO;
const TABLES: U256 = U256::from_limbs([1, 0, 0, 0]);
const SERIES: U256 = U256::from_limbs([2, 0, 0, 0]);
const PROVIDERS: U256 = U256::from_limbs([3, 0, 0, 0]);
const BLOCKS: U256 = U256::from_limbs([4, 0, 0, 0]);

/// The Contract Database precompile.
pub struct ContractDatabase;

impl Precompile for ContractDatabase {
    fn call(&self, frame: &mut Frame<'_>) -> Result<Bytes> {
        use Access::{Payable, View, Write};
        use IContractDatabase as abi;
        match frame.active_selector(CONTRACT_DATABASE_ADDRESS)? {
            abi::openCall::SELECTOR => frame.dispatch(Write, owners::open),
            abi::ownerOfCall::SELECTOR => frame.dispatch(View, owners::owner_of),
            abi::offerCall::SELECTOR => frame.dispatch(Write, owners::offer),
            abi::acceptCall::SELECTOR => frame.dispatch(Write, owners::accept),
            abi::setEventsCall::SELECTOR => frame.dispatch(Write, owners::set_events),
            abi::setWriterCall::SELECTOR => frame.dispatch(Write, owners::set_writer),
            abi::writersCall::SELECTOR => frame.dispatch(View, owners::writers),
            abi::declareCall::SELECTOR => frame.dispatch(Write, table_functions::declare),
            abi::columnsOfCall::SELECTOR => frame.dispatch(View, table_functions::columns_of),
            abi::growCall::SELECTOR => frame.dispatch(Write, growth::grow),
            abi::growOnAcceptCall::SELECTOR => frame.dispatch(Write, growth::grow_on_accept),
            abi::fillIndexesCall::SELECTOR => frame.dispatch(Write, growth::fill_indexes),
            abi::addCall::SELECTOR => frame.dispatch(Write, table_functions::add),
            abi::putCall::SELECTOR => frame.dispatch(Write, table_functions::put),
            abi::putManyCall::SELECTOR => frame.dispatch(Write, table_functions::put_many),
            abi::getCall::SELECTOR => frame.dispatch(View, table_functions::get),
            abi::getManyCall::SELECTOR => frame.dispatch(View, table_functions::get_many),
            abi::existsCall::SELECTOR => frame.dispatch(View, table_functions::exists),
            abi::removeCall::SELECTOR => frame.dispatch(Write, table_functions::remove),
            abi::countCall::SELECTOR => frame.dispatch(View, table_functions::count),
            abi::fieldCall::SELECTOR => frame.dispatch(View, table_functions::field),
            abi::setFieldCall::SELECTOR => frame.dispatch(Write, table_functions::set_field),
            abi::scanCall::SELECTOR => frame.dispatch(View, table_functions::scan),
            abi::rowsCall::SELECTOR => frame.dispatch(View, table_functions::rows),
            abi::columnCall::SELECTOR => frame.dispatch(View, table_functions::column),
            abi::findCall::SELECTOR => frame.dispatch(View, table_functions::find),
            abi::appendCall::SELECTOR => frame.dispatch(Write, series_functions::append),
            abi::appendManyCall::SELECTOR => frame.dispatch(Write, series_functions::append_many),
            abi::correctCall::SELECTOR => frame.dispatch(Write, series_functions::correct),
            abi::removeEntryCall::SELECTOR => frame.dispatch(Write, series_functions::remove_entry),
            abi::rangeCall::SELECTOR => frame.dispatch(View, series_functions::range),
            abi::latestEntryCall::SELECTOR => frame.dispatch(View, series_functions::latest_entry),
            abi::trimCall::SELECTOR => frame.dispatch(Write, series_functions::trim),
            abi::setProviderCall::SELECTOR => frame.dispatch(Write, providers::set),
            abi::providerOfCall::SELECTOR => frame.dispatch(View, providers::provider_of),
            abi::verifyContentCall::SELECTOR => frame.dispatch(View, proofs::verify_content),
            abi::proveSegmentCall::SELECTOR => frame.dispatch(Write, segments::prove),
            abi::provenFromCall::SELECTOR => frame.dispatch(View, segments::proven_from),
            abi::verifyAttestationCall::SELECTOR => frame.dispatch(View, proofs::verify_attestation),
            abi::fetchCall::SELECTOR => frame.dispatch(Payable, fetch::fetch),
            abi::fetchContentCall::SELECTOR => frame.dispatch(Payable, fetch::fetch_content),
            _ => Err(frame.unknown_function()),
        }
    }
}

/// Emits the event for a write, at the level of detail that the database's owner selected.
fn emit_write<E: SolEvent>(
    frame: &mut Frame<'_>,
    database: &Database,
    table: B256,
    key: B256,
    written: impl FnOnce() -> E,
) -> Result<()> {
    match database.events() {
        Events::None => Ok(()),
        Events::Values => emit(frame, &written()),
        _ => emit(frame, &IContractDatabase::Changed { database: database.id, table, key }),
    }
}

/// Emits the event for a removal, unless the database's events are disabled.
fn emit_removal<E: SolEvent>(frame: &mut Frame<'_>, database: &Database, removed: &E) -> Result<()> {
    if database.events() == Events::None { Ok(()) } else { emit(frame, removed) }
}

/// Returns the page size for a `limit` argument.
fn page_entries(frame: &Frame<'_>, limit: U256) -> usize {
    match limit.saturating_to::<usize>() {
        0 => frame.rules().limits.page_entries_max,
        limit => limit.min(frame.rules().limits.page_entries_max),
    }
}

fn emit<E: SolEvent>(frame: &mut Frame<'_>, event: &E) -> Result<()> {
    frame.emit(CONTRACT_DATABASE_ADDRESS, event)
}

fn load(frame: &mut Frame<'_>, slot: U256) -> Result<U256> {
    frame.load(CONTRACT_DATABASE_ADDRESS, slot)
}

fn store(frame: &mut Frame<'_>, slot: U256, value: U256) -> Result<()> {
    frame.store(CONTRACT_DATABASE_ADDRESS, slot, value)
}

/// Returns the slot of `mapping[outer][inner]`.
fn nested(frame: &mut Frame<'_>, slot: U256, outer: B256, inner: B256) -> Result<U256> {
    let outer = frame.mapping(slot, outer)?;
    frame.mapping(outer, inner)
}

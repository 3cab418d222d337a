//! The rows as JSON, with which a node answers lists at once after a start.
use super::{ROWS_BYTES_MAX, Row, TableState};
use crate::{
    Agreements,
    error::{Result, internal, invalid},
};
use alloy_primitives::B256;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The version of the format. A node ignores any other one, and reads the chain instead.
const FORMAT: u32 = 4;

/// A [`TableState`].
#[derive(Serialize, Deserialize)]
struct SavedTable {
    format: u32,
    count: u64,
    followed: u64,
    anchors: Vec<(u64, B256)>,
    first_block: u64,
    stale: BTreeSet<u64>,
    in_force: BTreeMap<u64, u64>,
    rows: Vec<Arc<Row>>,
}

/// Returns the rows for [`restore_table`], unless there are none. They include what only the role `private` may see.
pub fn save_table(engine: &Agreements) -> Result<Option<Vec<u8>>> {
    let table = &engine.cache.table;
    let state = table.state.lock();
    let mut stale = BTreeSet::from_iter(state.stale.iter().chain(state.retries.keys()).copied());
    stale.extend(table.recorded.lock().iter());
    let saved = SavedTable {
        format: FORMAT,
        count: state.count,
        followed: state.followed,
        anchors: state.anchors.clone(),
        first_block: state.first_block,
        stale,
        in_force: state.in_force.clone(),
        rows: state.rows.all.values().cloned().collect(),
    };
    drop(state);
    (!saved.rows.is_empty()).then(|| serde_json::to_vec(&saved).map_err(internal)).transpose()
}

/// Replaces the rows with saved ones. The next list discards them if they rest on other blocks than the node's.
///
/// # Errors
/// Returns an error, and changes nothing, if the bytes are damaged or have another format.
pub fn restore_table(engine: &Agreements, bytes: &[u8]) -> Result<()> {
    // A list had better wait for these rows than read its own.
    let mut state = engine.cache.table.state.lock();
    let saved = serde_json::from_slice(bytes).map_err(invalid)?;
    let SavedTable { format, count, followed, anchors, first_block, stale, in_force, rows } = saved;
    if format != FORMAT {
        return Err(invalid(format!("the table has the format {format}, not {FORMAT}")));
    }
    let restored = (1..=count).collect();
    *state = TableState { stale, restored, in_force, count, followed, anchors, first_block, ..TableState::default() };
    for row in rows {
        state.stale.extend(row.may_set_off().then_some(row.id));
        state.rows.insert(row, ROWS_BYTES_MAX);
    }
    Ok(())
}

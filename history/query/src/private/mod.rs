//! Serves the readings of private streams from the private store.
//!
//! ```text
//!  filter ──► Selection (one stream, some devices) ──► Scan ──► messages ──► decoder ──► observations
//!                        └─► state, progress ──► gaps
//! ```
//!
//! # Invariants
//!
//! - The store is only reached through [`PrivateView`] and [`own_definition`], which require the role `private`. For
//!   other clients, the tag of a device is an unknown name like any other.
//! - Nothing that comes from the store outlives a call or a subscription, so no cache can leak it or undo an erasure.
//!   Rollups are kept by the store itself, which drops them with each tombstone.
//! - Time ranges and the time order refer to event times. The declared span of a message only serves to find it.
mod bundle;
mod gaps;
mod history;
mod rollups;
mod scan;
mod selection;
mod subscription;
mod view;

pub(crate) use bundle::bundle_page;
pub(crate) use history::{CommittedMessage, PrivateHistory};
pub(crate) use scan::{Scan, ScanCursor, TIME_MAX as SCAN_TIME_MAX, Visit};
pub use selection::Selection;
pub(crate) use selection::stream_of_device;
pub use subscription::{PrivateSubscription, SubscriptionPage};
pub use view::PrivateView;

use crate::{HistoryError, HistoryStores};
use alloy_primitives::B256;
use pervade_evm_ext::private::PrivateState;
use pervade_private_store::Definition;
use pervade_storage::StateView;

/// Returns the private streams in the latest state. They are public information.
pub fn latest_state(stores: &HistoryStores) -> PrivateState<'_, StateView> {
    let time = stores.storage().head().header().timestamp;
    let view = stores.storage().latest_view();
    let number = view.number();
    PrivateState::new(stores.spec(), view, number, time)
}

/// Returns the registered definition of a stream, if this is a node of its owner and the client may see it.
///
/// # Errors
/// Returns an error if the state or the definition's file cannot be read.
pub fn own_definition(
    stores: &HistoryStores,
    has_private_role: bool,
    stream: B256,
) -> Result<Option<Definition>, HistoryError> {
    let Some(service) = stores.private.as_ref().filter(|_| has_private_role) else { return Ok(None) };
    if let Ok(stored) = service.definition(stream) {
        return Ok(stored.and_then(|stored| Definition::decode(&stored.definition).ok()));
    }

    // The service also refuses the streams of other members, so only the stores can tell whether a read has failed.
    if let Some(record) = latest_state(stores).stream(stream)? {
        service.store().definition(record.definitionHash)?;
    }
    Ok(None)
}

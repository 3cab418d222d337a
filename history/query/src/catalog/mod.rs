//! The catalog: an in-memory table of all things with their latest values and alarms, which the explorer sorts, filters
//! and draws on a map.
//!
//! ```text
//!  state, logs, observation index ──► follower (one thread) ──► Catalog ◄── queries (heavy calls)
//! ```
//!
//! The catalog is not part of consensus and is never written to disk. A node with `--http.explorer` loads it at startup
//! and then follows the chain. Logs only tell the follower what to read again, and the state decides what is listed.
mod alarms;
mod follower;
mod index;
mod map;
mod private;
mod query;
mod retired;
mod rows;
mod sketch;
mod table;
mod tally;
#[cfg(test)]
mod tests;
mod values;

pub use follower::CatalogHandle;
pub use map::Bounds;
pub(crate) use private::PrivateStandings;
pub use query::{CatalogQuery, alarms, fleets, markers, things};
pub use rows::SortKey;
pub use table::Status;

/// The maximum number of things and fleets. Each takes about a kilobyte.
const THINGS_MAX: usize = 1 << 20;
/// The maximum number of alarms. The oldest closed ones are forgotten first.
const ALARMS_MAX: usize = 1 << 18;
/// The maximum number of properties whose latest value is kept for one thing.
const VALUES_MAX: usize = 16;

//! Simulates a power loss for a real process.
//!
//! ```text
//!   node ──► shim.c (preloaded) ──► file system
//!                │ every write, resize, rename and sync, in order
//!                ▼
//!             events ──► names   (surviving directory entries) ─┐
//!                   └──► content (surviving bytes)             ─┴─► the directory after the power loss
//! ```
//!
//! Killing the node leaves all of its writes in place. [`lose_power`] then undoes a seeded random selection of the
//! unsynced changes:
//!
//! - **Bytes** written since a file's last sync are lost, kept, torn at any byte (followed by nothing, zeros or
//!   garbage), or kept page by page in any order. Overwritten bytes can reappear.
//! - **Directory entries** created, renamed or removed since their directory's last sync are undone. This happens
//!   either independently, as POSIX allows, or from some point onward, as in a journaling file system.
//!
//! A sync covers the changes recorded before its start, provided that it completed before the process died. The drive's
//! own cache is not modeled, because no program can defend against a drive that ignores flushes.
mod content;
mod corruption;
mod events;
mod names;
mod shim;

pub use corruption::{FileRecording, PowerLossEffects, lose_power};
pub use shim::{Shim, build_shim};

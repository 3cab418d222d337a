//! Drafts mappings from examples, and compiles their documents into the calls that define them.
mod definition;
pub mod draft;
mod models;
mod zone;

pub use definition::{MappingDefinition, MappingSource, ModelCall, ModelStep};
pub use models::{NETWORK_SERVERS, bundled_model, model_text};
pub use zone::{set_zone, zone_rule};

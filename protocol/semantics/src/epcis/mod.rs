//! Normalizes GS1 EPCIS events (2.0.1 in JSON-LD; 1.x and 2.0 in XML) into one shape: what, when, where and why.
//!
//! ```text
//!  {"type": "ObjectEvent", "action": "OBSERVE", "eventID": ...,
//!   "what":    [identifiers],                     all distinct instances and classes in the event
//!   "epcs", "parent", "children", "inputs", "outputs":  the instance identifiers, grouped by role
//!   "quantities": [{"class", "quantity", "unit", "role"}],
//!   "when":    {"eventTime", "recordTime", "offsetMinutes"},      times in Unix milliseconds
//!   "where":   {"readPoint", "bizLocation"},
//!   "why":     {"bizStep", "disposition", "set", "unset", "transactions", "sources", "destinations"},
//!   "sensors": [{"type", "value", "unit", "time", ...}],          one entry per sensor report
//!   "error":   {"reason", "time"}}
//! ```
//!
//! Core Business Vocabulary terms are normalized to web URIs such as `https://ref.gs1.org/cbv/BizStep-shipping`,
//! whether the input uses a bare term, a URN or a URI. UN/CEFACT Recommendation 20 units are translated to UCUM.
//! Extensions are dropped.
mod document;
mod event;
mod sensor;
mod vocabulary;
mod xml;

pub use document::parse;
pub use event::Event;

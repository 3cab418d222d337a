//! The amendment file. See `docs/reference/amendment-files.md`.
use crate::{GapBearer, InvoiceSettings, OfferItem, OfferSource};
use alloc::{string::String, vec::Vec};
use alloy_primitives::Address;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The parameter of `pervade_draftAmendment`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct AmendmentRequest {
    /// The agreement.
    pub agreement: u64,
    /// The party that will sign, or its colleague.
    #[cfg_attr(feature = "schemars", schemars(with = "crate::schema::Address"))]
    pub account: Address,
    /// The changes.
    pub amendment: AmendmentFile,
    /// The codes of the findings that the account accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<String>,
}

/// The changes to an agreement as a person writes them. Times, accounts and amounts are written as in an offer file,
/// in the agreement's time zone and currency. Whatever is left out stays as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct AmendmentFile {
    /// The reason, for the other party and for invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The time at which `parameters`, `replace`, `add` and `remove` take effect. The default is `now`. The parameters of
    /// terms that cannot be billed in parts, such as those of a trip, change for the whole period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The last time at which the amendment can be signed. The default is in 14 days. An earlier end or a
    /// cancellation expires at its time, or in 15 minutes if that is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<String>,
    /// The items to which `parameters`, `lowest`, `highest`, `tolerance` and `gapCap` apply. The default is all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub items: Vec<ItemChoice>,
    /// New parameters. They are merged into those in force: an object by name, and a list by position.
    #[serde(default, skip_serializing_if = "Map::is_empty", deserialize_with = "super::parameters::deserialize")]
    pub parameters: Map<String, Value>,
    /// The lowest amount per item and period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lowest: Option<String>,
    /// The highest amount per item and period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub highest: Option<String>,
    /// The largest error at which an estimate is paid: an amount, or a percentage of the price.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerance: Option<String>,
    /// Who bears missing readings if no one decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gaps_borne_by: Option<GapBearer>,
    /// The most per item and period that missing readings can cost the party that bears them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_cap: Option<String>,
    /// The meters, keys or mappings to replace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replace: Vec<SourceReplacement>,
    /// The items to add. They take what they leave out from the last item.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub add: Vec<OfferItem>,
    /// The items that are no longer billed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<ItemChoice>,
    /// The time at which the agreement ends. It can be within a period, or extend the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<String>,
    /// Whether to end the agreement at its start, so that no period is billed.
    #[serde(default)]
    pub cancel: bool,
    /// The new total number of periods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub periods: Option<u32>,
    /// The new arbiter, or `validators`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arbiter: Option<String>,
    /// The new referee, or `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub referee: Option<String>,
    /// The new title.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The new order number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order_reference: Option<String>,
    /// The new details of invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invoice: Option<InvoiceSettings>,
    /// The index of the settled period whose bill `amount` or `invoice` corrects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrects: Option<u32>,
    /// The ID of a correction of readings. The node then works out `amount`, and the first `corrects` and `payee` whose
    /// bill that correction changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readings: Option<u64>,
    /// What the customer pays once, as a fee or a correction. It is negative if the supplier pays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<String>,
    /// The payee of `amount`. The default is the only payee, or else the supplier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payee: Option<String>,
}

/// One item of an agreement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "use the name of an item, or its index from 0")]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub enum ItemChoice {
    /// The number of earlier items.
    Index(u32),
    /// The name.
    Name(String),
}

/// The replacement of a source's key, meter or mapping.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct SourceReplacement {
    /// The item. It is optional if the agreement has only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub item: Option<ItemChoice>,
    /// The index of the item's source. The default is the first one.
    #[serde(default)]
    pub source: u32,
    /// The new source. Its device, property and subject default to the old ones.
    pub to: OfferSource,
    /// The last value of the old counter, in its unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_value: Option<String>,
    /// The first value of the new counter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_value: Option<String>,
}

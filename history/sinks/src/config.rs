//! The settings of a sink, which are the flags of `pervade sink run` and the keys of a node's sinks file.
use crate::{
    SinkError,
    feed::{NodeClient, call},
};
use alloy_primitives::{Address, B256, keccak256};
use clap::Args;
use pervade_contracts::{
    fleet::{instance_name, split_placeholder},
    thing_name,
};
use pervade_files::{FileKind, read_text};
use pervade_rpc_types::{EventFilter, EventKind, ObservationPage, RegisteredThing};
use serde::Deserialize;
use serde_json::json;
use std::{
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

/// The settings of a sink. Its `Debug` output omits the URL, which can contain a password.
#[derive(Clone, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct SinkConfig {
    /// Target: postgres://USER@HOST/DATABASE, kafka://HOST:PORT/TOPIC, kafkas:// for TLS, or the URL of a webhook
    #[arg(value_name = "URL", env = "PERVADE_SINK_URL", hide_env_values = true)]
    pub url: String,
    /// Name in the node's status and metrics [default: derived from the target]
    #[arg(long)]
    pub name: Option<String>,
    /// File with the password for PostgreSQL or Kafka, or with a webhook's signing secret, which is created if missing
    #[arg(long, value_name = "FILE")]
    pub secret: Option<PathBuf>,
    /// PEM file with additional certificate authorities, or with the target's own certificate
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// TOML file with `ca` and `[[credential]]` sections, as in a gateway's configuration: passwords, tokens, API keys and
    /// client certificates
    #[arg(long, value_name = "FILE")]
    pub credentials: Option<PathBuf>,
    /// PostgreSQL schema for the tables and the cursor [default: pervade]
    #[arg(long, value_name = "NAME")]
    pub schema: Option<String>,
    /// File in which a Kafka or webhook sink keeps its position
    #[arg(long, value_name = "FILE")]
    pub cursor: Option<PathBuf>,
    /// Concurrent requests to a webhook, up to 64. With more than one, only the events of each thing are in order
    /// [default: 1]
    #[arg(long, value_name = "N")]
    pub connections: Option<usize>,
    /// Where a new sink starts: earliest, latest or a block number. A number also makes an existing sink skip the blocks
    /// before it [default: earliest]
    #[arg(long, value_name = "BLOCK")]
    pub from_block: Option<StartBlock>,
    /// Kinds of events to deliver: reading, firing, request, agreement and erasure, or none [default: the first four]
    #[arg(long, value_name = "KINDS", value_delimiter = ',', help_heading = "Filter")]
    pub events: Option<Vec<String>>,
    /// Also deliver the private readings that the node holds, with their erasures and gaps. It needs an API key with the
    /// role private
    #[arg(long, help_heading = "Filter")]
    pub private: bool,
    /// Also deliver the events of this contract, decoded with an ABI or a compiler artifact; repeat it for several
    #[arg(long, value_name = "ADDRESS=FILE", help_heading = "Filter")]
    pub contract: Vec<String>,
    /// The things, assets and properties.
    #[command(flatten, next_help_heading = "Filter")]
    pub filter: ReadingFilter,
}

impl fmt::Debug for SinkConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SinkConfig").field("name", &self.name).finish_non_exhaustive()
    }
}

impl SinkConfig {
    /// Returns the kinds of events to deliver.
    pub(crate) fn kinds(&self) -> Result<Vec<EventKind>, SinkError> {
        let invalid = |name| {
            SinkError::config(format!(
                "--events: {name} is not reading, firing, request, agreement, erasure, correction or none"
            ))
        };
        let mut kinds = match &self.events {
            None => vec![EventKind::Reading, EventKind::Firing, EventKind::Request, EventKind::Agreement],
            Some(names) => {
                let names = names.iter().filter(|name| *name != "none");
                names
                    .map(|name| serde_json::from_value(json!(name)).map_err(|_| invalid(name)))
                    .collect::<Result<_, _>>()?
            }
        };
        kinds.extend(self.private.then_some(EventKind::Erasure));
        Ok(kinds)
    }

    /// Returns the filter as a text that does not depend on the order of the settings, or on the paths of ABIs.
    pub(crate) fn canonical_filter(&self) -> Result<String, SinkError> {
        let kinds: BTreeSet<String> = self.kinds()?.iter().map(|kind| json!(kind).to_string()).collect();
        let entries = self.contract.iter().filter_map(|entry| entry.split_once('='));
        let contracts: BTreeSet<String> = entries.map(|(address, _)| address.to_lowercase()).collect();
        let ReadingFilter { thing, owner, subject, property } = &self.filter;
        let names = [thing, subject, property].map(|names| names.iter().collect::<BTreeSet<_>>());
        Ok(json!([kinds, self.private, contracts, names, owner]).to_string())
    }
}

/// The block at which a sink starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase", expecting = "\"earliest\", \"latest\" or a block number")]
pub enum StartBlock {
    /// The first block that the node retains, if the sink has no cursor yet.
    #[default]
    Earliest,
    /// The next block, if the sink has no cursor yet.
    Latest,
    /// This block, unless the cursor is past it.
    #[serde(untagged)]
    Number(u64),
}

impl FromStr for StartBlock {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "earliest" => Ok(Self::Earliest),
            "latest" => Ok(Self::Latest),
            number => number.parse().map(Self::Number).map_err(|_| "use earliest, latest or a block number"),
        }
    }
}

/// A selection of things, assets and properties, by the names that people use.
#[derive(Debug, Clone, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReadingFilter {
    /// ID or on-chain identifier of a thing or a fleet; repeat it for several [default: all]
    #[arg(long, value_name = "ID")]
    pub thing: Vec<String>,
    /// Owner of those things, in case other accounts use the same IDs
    #[arg(long, value_name = "ADDRESS")]
    pub owner: Option<Address>,
    /// ID or 32-byte subject of an asset; repeat it for several [default: all]
    #[arg(long, value_name = "ASSET")]
    pub subject: Vec<String>,
    /// IRI of a property; repeat it for several [default: all]
    #[arg(long, value_name = "IRI")]
    pub property: Vec<String>,
}

impl ReadingFilter {
    /// Checks that `owner` has things to qualify, because it selects nothing by itself.
    ///
    /// # Errors
    /// Returns an error if there is an owner but no thing.
    pub fn check_owner(&self) -> Result<(), SinkError> {
        if self.owner.is_some() && self.thing.is_empty() {
            return Err(SinkError::config("--owner does not select an owner's things; name them with --thing"));
        }
        Ok(())
    }

    /// Checks that each property is an IRI or a hash. A sink would otherwise pass all readings without delivering one.
    pub(crate) fn check_properties(&self) -> Result<(), SinkError> {
        // An IRI can contain a comma, so only one that a second scheme follows shows a list.
        let is_list =
            |name: &&String| name.split(',').skip(1).any(|part| part.contains("://") || part.contains("urn:"));
        if let Some(list) = self.property.iter().find(is_list) {
            return Err(SinkError::config(format!("--property: {list} is a list; repeat the flag for each IRI")));
        }
        match self.property.iter().find(|name| !name.contains(':') && parse_hash(name).is_none()) {
            None => Ok(()),
            Some(name) => Err(SinkError::config(format!(
                "--property: {name} is not a full IRI, such as http://qudt.org/vocab/quantitykind/Temperature"
            ))),
        }
    }

    /// Warns of each subject that is the ID of a thing. The default subject of a thing's readings is its on-chain
    /// identifier, which the ID does not match. That is no error, because a mapping can report the ID as the subject.
    pub(crate) async fn warn_of_things_as_subjects(&self, node: &dyn NodeClient) {
        for subject in &self.subject {
            let is_thing = call::<B256>(node, "pervade_resolveThing", json!([subject])).await.is_ok();
            if is_thing {
                tracing::warn!(%subject, "--subject names a thing; to select the readings of that thing, use --thing");
            }
        }
    }

    /// Returns the on-chain identifiers among the things for which the node has no ID. That is no error, because the
    /// node forgets erased devices and pruned registrations, and a contract can report readings without a registration.
    pub async fn unknown_things(&self, node: &dyn NodeClient, is_private: bool) -> BTreeSet<B256> {
        let mut unknown = BTreeSet::new();
        for name in &self.thing {
            let Some(thing) = parse_hash(name) else { continue };
            let ids = call::<Vec<Option<String>>>(node, "pervade_getThingIds", json!([[thing], is_private])).await;
            if ids.is_ok_and(|ids| ids.iter().all(Option::is_none)) {
                unknown.insert(thing);
            }
        }
        unknown
    }

    /// Returns the [`retired_thing_warning`] of each thing. `resolved` is the result of [`Self::resolve`].
    pub async fn retired_thing_warnings(&self, node: &dyn NodeClient, resolved: &EventFilter) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, thing) in self.thing.iter().zip(resolved.source.iter().chain(&resolved.fleet)) {
            let record: Option<RegisteredThing> = call(node, "pervade_getThing", json!([thing])).await.ok().flatten();
            let Some(record) = record else { continue };
            warnings.extend(retired_thing_warning(node, name, &record).await);
        }
        warnings
    }

    /// Returns the filter for the assets and properties, whose names resolve without a node.
    pub fn without_things(&self) -> EventFilter {
        let subject = |name: &String| parse_hash(name).unwrap_or_else(|| pervade_semantics::subject(name));
        let property = |iri: &String| parse_hash(iri).unwrap_or_else(|| keccak256(iri));
        EventFilter {
            kinds: vec![EventKind::Reading],
            subject: self.subject.iter().map(subject).collect(),
            property: self.property.iter().map(property).collect(),
            ..EventFilter::default()
        }
    }

    /// Resolves the names to a filter for readings. It asks for private readings if a thing is private.
    ///
    /// # Errors
    /// Returns an error if the node does not know a thing, or if there are both things and fleets.
    pub async fn resolve(&self, node: &dyn NodeClient) -> Result<EventFilter, SinkError> {
        let mut filter = self.without_things();
        for name in &self.thing {
            let thing = match parse_hash(name) {
                Some(thing) => thing,
                None => call(node, "pervade_resolveThing", json!([name, self.owner, true])).await?,
            };
            // This method also knows retired fleets, whose backlog the sink may not have delivered yet.
            let ids: Vec<Option<String>> = call(node, "pervade_getThingIds", json!([[thing]])).await?;
            let record: Option<RegisteredThing> = call(node, "pervade_getThing", json!([thing])).await?;
            // An ID that resolves, but that the chain has never recorded, belongs to a retired private stream.
            let is_unlisted = parse_hash(name).is_none() && ids.iter().all(Option::is_none);
            filter.private |= record.as_ref().map_or(is_unlisted, |record| record.private);
            let is_fleet = record.is_some_and(|record| record.private_fleet)
                || ids.iter().flatten().any(|id| split_placeholder(id).is_some());
            if is_fleet { &mut filter.fleet } else { &mut filter.source }.push(thing);
        }
        if !filter.fleet.is_empty() && !filter.source.is_empty() {
            return Err(SinkError::config("--thing: name either fleets or single things, but not both"));
        }
        Ok(filter)
    }
}

/// Returns a warning if a retired public thing of the same owner had the ID `name`, alone or in a fleet with the same ID.
/// The ID now selects `thing`, and so leaves out the other's readings.
pub async fn retired_thing_warning(node: &dyn NodeClient, name: &str, thing: &RegisteredThing) -> Option<String> {
    let mut candidates = vec![thing_name(thing.owner, name)];
    if let Some(fleet) = thing.fleet.filter(|_| thing.private) {
        let ids: Vec<Option<String>> =
            call(node, "pervade_getThingIds", json!([[fleet], true])).await.unwrap_or_default();
        candidates.extend(ids.iter().flatten().map(|id| instance_name(thing_name(thing.owner, id), name)));
    }
    for earlier in candidates.into_iter().filter(|it| *it != thing.thing && parse_hash(name).is_none()) {
        if has_existed(node, earlier, split_placeholder(name).is_some()).await {
            let advice = format!("for its readings, name {earlier} instead");
            return Some(format!("a retired public thing also had the ID {name}; {advice}"));
        }
    }
    None
}

/// Returns whether the node has a registration or a reading of a public thing or fleet.
async fn has_existed(node: &dyn NodeClient, thing: B256, is_fleet: bool) -> bool {
    let ids: Vec<Option<String>> = call(node, "pervade_getThingIds", json!([[thing]])).await.unwrap_or_default();
    if ids.iter().any(Option::is_some) {
        return true;
    }
    // A node prunes a thing's registration before its readings.
    let member = if is_fleet { "fleet" } else { "source" };
    let query = json!([{member: thing, "fromBlock": "earliest", "limit": "0x1"}]);
    call::<ObservationPage>(node, "pervade_getObservations", query)
        .await
        .is_ok_and(|page| !page.observations.is_empty())
}

fn parse_hash(name: &str) -> Option<B256> {
    name.starts_with("0x").then(|| name.parse().ok()).flatten()
}

/// Reads a TOML file with a `[[sink]]` table for each sink.
///
/// # Errors
/// Returns an error if the file cannot be read or has an unknown key.
pub fn read_sinks_file(path: &Path) -> Result<Vec<SinkConfig>, SinkError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct SinksFile {
        #[serde(default)]
        sink: Vec<SinkConfig>,
    }
    Ok(read_toml::<SinksFile>(path)?.sink)
}

pub(crate) fn read_toml<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, SinkError> {
    let text = read_text(path, FileKind::SETTINGS).map_err(SinkError::file(path))?;
    // The default message quotes the line, which can contain a password.
    let invalid = |error: toml::de::Error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        SinkError::config(format!("{}, line {}: {}", path.display(), before.split('\n').count(), error.message()))
    };
    toml::from_str(&text).map_err(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<SinkConfig>, SinkError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        read_sinks_file(file.path())
    }

    #[test]
    fn file_has_the_same_settings_as_the_flags() {
        let text = "[[sink]]\nurl = 'a'\nfrom-block = 7\nevents = ['none']\nfilter.thing = ['urn:x']\n\
                    [[sink]]\nurl = 'b'\nfrom-block = 'latest'\nevents = ['reading', 'alarm']";
        let sinks = read(text).unwrap();
        assert_eq!([sinks[0].from_block, sinks[1].from_block], [Some(StartBlock::Number(7)), Some(StartBlock::Latest)]);
        assert_eq!((sinks[0].kinds(), &sinks[0].filter.thing[..]), (Ok(Vec::new()), &["urn:x".to_owned()][..]));
        assert!(sinks[1].kinds().unwrap_err().detail.contains("alarm"));
        let private = read("[[sink]]\nurl = 'a'\nprivate = true\nevents = ['reading']").unwrap();
        assert_eq!(private[0].kinds(), Ok(vec![EventKind::Reading, EventKind::Erasure]));
    }

    #[test]
    fn canonical_filter_changes_only_with_the_selected_events() {
        let filter = |keys: &str| read(&format!("[[sink]]\n{keys}")).unwrap()[0].canonical_filter().unwrap();
        assert_eq!(filter("filter.thing = ['a', 'b']"), filter("filter.thing = ['b', 'a']"));
        assert_eq!(filter("contract = ['0xAB=a.json']"), filter("contract = ['0xab=b.json']"));
        assert_eq!(filter("name = 'erp'\nevents = ['agreement', 'request', 'firing', 'reading']"), filter(""));
        for other in ["filter.thing = ['a']", "events = ['firing']", "private = true", "contract = ['0xab=a.json']"] {
            assert_ne!(filter(other), filter(""), "{other}");
        }
    }

    #[test]
    fn error_names_the_line_without_quoting_it() {
        let error = read("[[sink]]\nuri = 'postgres://erp:hunter2@db/erp'").unwrap_err().detail;
        assert!(error.contains("line 2: unknown field `uri`") && !error.contains("hunter2"), "{error}");
    }
}

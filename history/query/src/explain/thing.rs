//! The stages from a device to the chain.
use super::{
    PathBuilder,
    gateways::{Reports, not_enrolled},
    message, newest, problem, silence, trigger,
};
use crate::{
    HistoryError,
    observations::recent,
    private::{latest_state, own_definition},
    things::find_thing,
};
use alloy_primitives::B256;
use pervade_contracts::{
    IThings::{MessageRejected, Published},
    batch::Stream,
    explain_revert,
};
use pervade_evm_ext::mapping;
use pervade_private_store::Definition;
use pervade_rpc_types::{GapReason, KeyType, Part, RegisteredThing, StageProblem, TrustLevel, sentence};
use pervade_storage::IndexedObservation;
use serde_json::Value;
use std::collections::BTreeSet;

/// The number of a device's newest readings that are examined.
const READINGS_MAX: usize = 256;
/// The number of a description's mappings that are loaded.
pub(super) const MAPPINGS_MAX: usize = 64;
/// The code of `MessageRejected` for a repeated sequence number, which a redelivery causes too.
const REPLAYED: u16 = 2;

/// A thing, a fleet or one of its devices, with what the client may know of it.
pub(super) struct Device {
    pub(super) thing: RegisteredThing,
    /// The public or private stream that carries its messages.
    pub(super) stream: B256,
    /// The mappings that the description names, if it is available.
    pub(super) mappings: Option<BTreeSet<B256>>,
    /// The readings, newest first, if they are available.
    pub(super) readings: Option<Vec<IndexedObservation>>,
    /// The block time of the newest reading in Unix seconds, or zero.
    pub(super) last_commit_time: u64,
    /// The number of batches of a private stream.
    batches: u64,
    /// The reason why the newest private messages have no readings.
    gap: Option<GapReason>,
}

pub(super) fn explain(path: &mut PathBuilder<'_>, name: B256) -> Result<(), HistoryError> {
    let unknown = || HistoryError::argument(0, format!("no thing is registered as {name}"));
    let device = Device::load(path, name)?.ok_or_else(unknown)?;
    device.explain(path, true)?;
    trigger::explain_all(path, &device)
}

impl Device {
    pub(super) fn load(path: &mut PathBuilder<'_>, name: B256) -> Result<Option<Self>, HistoryError> {
        let stores = path.stores;
        let has_role = path.has_private_role;
        let view = path.stores.storage().latest_view();
        let Some(thing) = find_thing(stores, &view, name, has_role)? else { return Ok(None) };
        let source = thing.fleet.unwrap_or(name);
        let (description, stream, batches) = if thing.private {
            let description = own_definition(stores, has_role, source)?.map(|it| it.description);
            (description, source, latest_state(stores).stream(source)?.map_or(0, |stream| stream.batches))
        } else {
            let is_quorum = thing.trust_level == TrustLevel::Quorum;
            let stream = Stream { owner: thing.owner, gateways: thing.gateways.clone(), is_quorum };
            (Some(thing.description.clone()), stream.id(), 0)
        };
        let found = recent(stores, has_role, &thing, READINGS_MAX);
        let (readings, gaps) =
            found.inspect_err(|error| path.note(format!("readings are not examined: {error}"))).ok().unzip();
        let last = readings.iter().flatten().next();
        let header = last.map(|last| stores.storage().header(last.block)).transpose()?.flatten();
        let is_newer = |time_ms: u64| last.is_none_or(|last| time_ms > last.record.time_ms);
        let mut gaps = gaps.unwrap_or_default();
        if gaps.iter().any(|gap| gap.reason.is_rejection()) {
            // A rejected message is dated by its arrival and a reading by its device, so only the chain orders them.
            // A search for no readings ends at the newest one, and has passed only the rejections after it.
            gaps = recent(stores, has_role, &thing, 0)?.1;
        }
        gaps.retain(|gap| gap.reason.is_rejection() || is_newer(gap.from_time_ms.to()));
        let gap = gaps.iter().map(|gap| gap.reason).max();
        let mappings = description.as_deref().map(mappings);
        let last_commit_time = header.map_or(0, |it| it.timestamp);
        Ok(Some(Self { thing, stream, mappings, readings, last_commit_time, batches, gap }))
    }

    /// Returns the thing or fleet that gateways subscribe to.
    pub(super) fn source(&self) -> B256 {
        self.thing.fleet.unwrap_or(self.thing.thing)
    }

    pub(super) fn has_data(&self) -> bool {
        self.batches > 0 || self.readings.as_ref().is_some_and(|readings| !readings.is_empty())
    }

    /// Adds the stages up to `committed`. Raw messages are a failure only if the caller `needs_readings`.
    pub(super) fn explain(&self, path: &mut PathBuilder<'_>, needs_readings: bool) -> Result<(), HistoryError> {
        let stores = path.stores;
        let signs = self.thing.key_type != KeyType::None;
        let reports = if signs && !(path.contacts)().iter().any(|it| it.status.intake.contains_key(&self.source())) {
            path.note("the device signs its messages, and no gateway of this node subscribes to them");
            Reports::default()
        } else {
            Reports::gather(path, self)?
        };
        let is_raw = !signs && self.mappings.as_ref().is_some_and(BTreeSet::is_empty);
        let mut failure = problem(
            "the thing has no mapping, so its messages stay raw bytes",
            "repeat `pervade thing add` with --mapping",
        )
        .filter(|_| is_raw && needs_readings);
        for id in self.mappings.iter().flatten().take(MAPPINGS_MAX) {
            if mapping(stores.spec(), stores.storage().latest_view(), *id)?.is_none() {
                let fix = "repeat `pervade thing add` with --mapping, which defines it";
                failure = problem(sentence!("the description names the mapping {}, which is not defined", id), fix);
            }
        }
        let rejected = self.gap.filter(|gap| gap.is_rejection());
        let failure = failure.or_else(|| reports.undecoded(self)).or_else(|| {
            problem(format!("the newest messages are {}", rejected?.describe()), "correct the device or its settings")
        });
        let decoded = reports.counts(self).map(|counts| counts.received.saturating_sub(counts.failed));
        path.stage("decoded", decoded, "messages", failure);

        let waiting = reports.uncommitted(self).or_else(|| self.turned_away(path));
        let mut failure = waiting.or_else(|| reports.kept_before_enrollment(self));
        if failure.is_none() && !path.has_failed() {
            let accepted = self.accepted_without_reading(path)?;
            let lack = self.lack_of_readings(accepted).filter(|_| needs_readings);
            failure = self.rejection(path, accepted)?.or(lack);
        }
        let block = self.readings.iter().flatten().next().map(|last| format!(", the newest in block {}", last.block));
        let (count, counted) = match &self.readings {
            Some(all) => {
                (Some(all.len() as u64), if all.len() < READINGS_MAX { "readings" } else { "or more readings" })
            }
            None if self.thing.private => (Some(self.batches), "batches"),
            None => (None, "readings"),
        };
        path.stage("committed", count, counted.to_owned() + &block.unwrap_or_default(), failure);
        silence::examine(path, self)?;
        message::examine(path, self)
    }

    /// Names a device of a private fleet that this node has turned away, and that is still not enrolled.
    fn turned_away(&self, path: &PathBuilder<'_>) -> Option<StageProblem> {
        let service = path.stores.private.as_ref().filter(|_| path.has_private_role && self.thing.private)?;
        let status = service.status().ok()?.streams.into_iter().find(|status| status.stream == self.thing.thing)?;
        let definition = Definition::decode(&service.definition(self.thing.thing).ok()??.definition).ok()?;
        let rule = definition.enrollment().ok()??;
        not_enrolled(status.waiting.iter().find(|id| !rule.devices.contains(*id))?)
    }

    /// Returns the block of the newest signed message that the chain has accepted, if the thing has no readings at all.
    fn accepted_without_reading(&self, path: &PathBuilder<'_>) -> Result<Option<u64>, HistoryError> {
        if self.thing.private || !self.readings.as_ref().is_some_and(Vec::is_empty) {
            return Ok(None);
        }
        Ok(newest::<Published>(path.stores, &[&[self.thing.thing]], 1)?.pop().map(|(block, _)| block))
    }

    /// Returns the chain's reason for rejecting a message after the newest reading, and after the block `accepted`.
    fn rejection(
        &self,
        path: &mut PathBuilder<'_>,
        accepted: Option<u64>,
    ) -> Result<Option<StageProblem>, HistoryError> {
        let last = self.readings.iter().flatten().next().map(|last| last.block);
        let rejected = newest::<MessageRejected>(path.stores, &[&[self.thing.thing]], 1)?.pop();
        let Some((block, event)) = rejected.filter(|(block, _)| Some(*block) > last) else { return Ok(None) };
        let reason = explain_revert(&event.reason).unwrap_or_else(|| event.reason.to_string());
        let reason = sentence!("the chain rejected a message in block {}: {}", block, Part::text(reason));
        if event.code == REPLAYED || self.readings.is_none() || Some(block) < accepted {
            path.note(reason);
            return Ok(None);
        }
        Ok(problem(reason, "check the device's key, clock and mapping; `pervade thing watch` shows each rejection"))
    }

    fn lack_of_readings(&self, accepted: Option<u64>) -> Option<StageProblem> {
        let is_empty = self.readings.as_ref().map_or(self.thing.private && self.batches == 0, Vec::is_empty);
        let found = match (self.gap, accepted) {
            (Some(gap), _) => problem(format!("the readings are {}", gap.describe()), "see `pervade private status`"),
            (None, Some(block)) => problem(
                format!("the signed message in block {block} was accepted, but names no mapping that yields a reading"),
                "make the device sign with the ID of its mapping; try a payload with `pervade mapping run --explain`",
            ),
            (None, None) => {
                problem("no reading is on chain yet", "wait for the next batch; if none comes, see `pervade status`")
            }
        };
        found.filter(|_| is_empty)
    }
}

/// Returns the mappings that the affordances of a description name.
pub fn mappings(description: &str) -> BTreeSet<B256> {
    let document: Value = serde_json::from_str(description).unwrap_or_default();
    let kinds = ["properties", "events", "actions"].into_iter().filter_map(|kind| document[kind].as_object());
    let named = kinds.flat_map(|kind| kind.values()).map(|affordance| &affordance["pervade:mapping"]);
    let ids = named.flat_map(|named| named.as_array().map_or(std::slice::from_ref(named), Vec::as_slice));
    ids.filter_map(|id| id.as_str()?.parse().ok()).collect()
}

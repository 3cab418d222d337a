//! Publishes the dead letters of a subscription that its current mapping can decode.
//!
//! The owner orders this in the description. The messages keep their arrival times, and name a marked copy of the
//! mapping. The copy has another ID, so no agreement counts them. A message whose signature holds for the mapping itself
//! names that: its sequence number makes it count once, and the device could have sent it again anyway.
use super::{Destinations, Intake, decoding::Decoded, unwrap_envelope};
use crate::{
    chain::Chain,
    dead_letters::{FileId, Letter, StoredLetter},
    envelope,
    status::count_messages,
    subscriptions::Feed,
};
use alloy_primitives::{Address, B256, Bytes};
use pervade_bindings::{AckWindow, InboundMessage, Thing, fingerprint};
use pervade_chainspec::params::SEMANTICS_ADDRESS;
use pervade_contracts::{
    ISemantics::{defineMappingCall, mappingOfCall, mappingOfReturn},
    fleet,
};
use pervade_journal::{Append, JournaledMessage};
use pervade_private_store::Message;
use pervade_rpc_types::REPLAY_DESCRIPTION;
use pervade_semantics::WorkCounter;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, atomic::Ordering},
};

/// The member [`ReplayOrder::TERM`] of a Thing Description.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplayOrder {
    /// The latest arrival time of the messages to replay, in Unix milliseconds.
    pub until_ms: u64,
    /// The IDs of the marked copies, by the ID of their mapping.
    pub mappings: BTreeMap<B256, B256>,
    /// The gateway that replays the messages that several have received, or `None` if all do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Address>,
}

impl ReplayOrder {
    /// The name of the member.
    pub const TERM: &str = "pervade:replay";

    pub(crate) fn of(thing: &Thing) -> Option<Self> {
        Self::deserialize(thing.member(Self::TERM)?).ok()
    }

    /// Returns the call that defines the marked copy of the mapping `id`, or `None` if its document is not a JSON object.
    pub fn marked_copy(id: B256, mapping: &mappingOfReturn) -> Option<defineMappingCall> {
        let mut members: BTreeMap<String, Box<RawValue>> = serde_json::from_slice(&mapping.program).ok()?;
        members.insert("description".into(), to_raw_value(&format!("{REPLAY_DESCRIPTION}{id}")).ok()?);
        Some(defineMappingCall {
            model: mapping.model,
            format: mapping.format,
            program: serde_json::to_vec(&members).ok()?.into(),
        })
    }

    /// Carries out the order for a subscription of the gateway `own`, and waits until its messages are published or
    /// rejected.
    ///
    /// # Errors
    /// Returns an error if the node or the disk fails. Another call continues the replay.
    pub(crate) async fn run(&self, feed: &Feed, to: &Destinations, chain: &Chain, own: Address) -> io::Result<()> {
        let Some(copy) = feed.replay_mapping else { return Ok(()) };
        if !to.dead_letters.files(feed.source).await?.is_empty() {
            let fetch = |id| async move {
                let call = mappingOfCall { mappingId: id };
                chain.call_contract(SEMANTICS_ADDRESS, &call, serde_json::json!({})).await.map_err(io::Error::other)
            };
            let original = fetch(feed.mapping).await?;
            let found = fetch(copy).await?;
            let is_copy = |it: defineMappingCall| {
                (it.model, it.format as u8, it.program) == (found.model, found.format as u8, found.program)
            };
            if !Self::marked_copy(feed.mapping, &original).is_some_and(is_copy) {
                to.status.reject(
                    feed.source,
                    "the replay does not name the marked copy of the mapping; run `pervade thing replay`",
                );
                return Ok(());
            }
            self.publish(feed, to, copy, own).await?;

            // A message that is rejected again becomes a dead letter before it leaves the journal.
            if feed.private.is_some() {
                to.journal.wait_for_private_removal(feed.source).await.map_err(io::Error::other)?;
            } else {
                to.journal.wait_for_removal(feed.source, to.journal.last_number()).await;
            }
        }
        Ok(())
    }

    pub(super) async fn publish(&self, feed: &Feed, to: &Destinations, copy: B256, own: Address) -> io::Result<()> {
        let replayed = Feed {
            source: feed.source,
            id: feed.id.clone(),
            is_fleet: feed.is_fleet,
            tenant: feed.tenant,
            owner: feed.owner,
            // Under another name, the messages neither serve reads nor have to be dated after the live ones.
            affordance: format!("{} {} {}", Self::TERM, self.until_ms, feed.affordance).into(),
            mapping: copy,
            decoder: feed.decoder.clone(),
            unpacker: feed.unpacker.lock().clone().into(),
            accepts_unsigned: feed.accepts_unsigned.load(Ordering::Relaxed).into(),
            private: feed.private.clone(),
            ..Feed::default()
        };
        let intake = Intake::open(Arc::new(replayed), to.clone()).await;
        let replay = Replay { intake, original: feed.mapping };
        let unnamed = Letter::unnamed_affordance(fingerprint([feed.affordance.as_bytes()]) as u32);

        for file in to.dead_letters.files(feed.source).await?.into_iter().filter(|file| file.of.owner == feed.owner) {
            let mut letters = to.dead_letters.read(file, feed.private.as_ref().map(|private| private.salt)).await?;
            letters.retain_mut(|StoredLetter { letter, is_possible_duplicate, .. }| {
                let chosen = self.gateway.filter(|_| !letter.is_exclusive);
                // An earlier order may have chosen another gateway.
                *is_possible_duplicate |= chosen.is_some();
                chosen.is_none_or(|chosen| chosen == own)
                    && !letter.is_opaque
                    && letter.arrived_at_ms <= self.until_ms
                    && (*letter.affordance == *feed.affordance || letter.affordance == unnamed)
            });
            replay.move_to_journal(file, letters).await?;
        }
        Ok(())
    }
}

/// The replay of one subscription's dead letters.
struct Replay {
    /// An intake whose feed has the marked copy of the mapping.
    intake: Intake,
    /// The unmarked mapping.
    original: B256,
}

impl Replay {
    /// Moves the usable ones of a file's letters into the journal.
    async fn move_to_journal(&self, file: FileId, letters: Vec<StoredLetter>) -> io::Result<()> {
        let Destinations { journal, dead_letters, status, .. } = &self.intake.to;
        let feed = &self.intake.feed;
        let mut usable = Vec::new();
        for stored in letters {
            usable.extend(self.restore(&stored.letter).await.map(|restored| (stored, restored)));
            tokio::task::consume_budget().await;
        }
        let offsets: BTreeSet<_> = usable.iter().map(|(stored, _)| stored.offset).collect();
        if offsets.is_empty() {
            return Ok(());
        }

        // A crash from here on repeats the letters, so they must have their marks by then.
        if !dead_letters.mark(file, offsets.clone()).await? {
            return Err(io::Error::other("dead letters were removed during their replay"));
        }

        // Letters are not stored in the order of their arrival, and times never run backward within a feed.
        usable.sort_by_key(|(stored, _)| stored.letter.arrived_at_ms);
        let first_ms = usable.first().map_or(0, |(stored, _)| stored.letter.arrived_at_ms);
        let feed_hash = fingerprint([feed.affordance.as_bytes(), first_ms.to_be_bytes().as_slice()]) as u32;
        for (StoredLetter { letter, is_possible_duplicate, .. }, (entry, parts)) in usable {
            let entry =
                JournaledMessage { earliest_ms: letter.earliest_ms, is_possible_duplicate, feed: feed_hash, ..entry };
            let entry = Some(self.intake.with_backlog_mark(entry, false));
            journal.append(feed.tenant, Append { parts, entry, feed: None, on_synced: Box::new(|| ()) }).await;
        }
        journal.flush().await;

        count_messages("replayed", offsets.len());
        status.count(feed.source, |counts| counts.replayed += offsets.len() as u64);
        dead_letters.remove(file, offsets).await
    }

    /// Returns the entry and the parts of a letter, unless it still fails.
    async fn restore(&self, letter: &Letter) -> Option<(JournaledMessage, Vec<Bytes>)> {
        let feed = &self.intake.feed;
        let variables = letter.variables.clone();
        let mut message = InboundMessage { variables, ..AckWindow::new().put(letter.payload.0.clone(), None) };
        message.identity.connection.is_exclusive = letter.is_exclusive;
        if letter.is_packed {
            self.intake.unpack(&mut message).ok()?;
        }

        let decoder = feed.decoder.get()?;
        let read =
            |payload: &[u8]| decoder.read(B256::ZERO, payload, letter.arrived_at_ms, &mut WorkCounter::default());
        let id = fleet::instance_id(&feed.id, &message.variables).ok().filter(|_| feed.is_fleet);
        let thing = id.map_or(feed.source, |id| fleet::instance_name(feed.source, &id));
        let mut mapping = feed.mapping;
        while let Ok(signed) = envelope::read(&message.body, thing) {
            if feed.private.is_some() {
                // The readers of a private device that has a key reject its unsigned messages.
                let has_readings = read(&signed.payload).is_ok_and(|decoded| !decoded.observations.is_empty());
                let is_signed_for_it = [self.original, B256::ZERO].contains(&signed.mappingId);
                mapping = has_readings.then_some(if is_signed_for_it { self.original } else { mapping })?;
                break;
            }
            // A signature covers the mapping, so the gateway attests the bare payload instead.
            message.body = (signed.thing == thing).then_some(signed.payload.0)?;
        }
        // A meter's key is bound to the mapping itself.
        if read(&message.body).is_ok_and(|decoded| decoded.signed.is_some()) {
            mapping = self.original;
        }

        let time_ms = letter.arrived_at_ms;
        let parts = match self.intake.decode(&message, time_ms).await {
            Decoded::OtherMapping => Vec::new(),
            decoded => decoded.parts()?.to_vec(),
        };
        let entry = if let Some(id) = letter.private_device.clone() {
            let message = unwrap_envelope(Message { time_ms, payload: message.body.into(), ..Message::default() });
            JournaledMessage::private(feed.tenant, feed.source, id, message.ok()?)
        } else {
            self.intake.convert(&mut message, &parts, time_ms).ok()??.entry
        };
        Some((JournaledMessage { mapping, ..entry }, parts))
    }
}

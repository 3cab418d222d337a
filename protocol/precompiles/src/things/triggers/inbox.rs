//! [`Inbox`]: collects the messages that one call accepts, for evaluation at its end.
use super::{definition, kinds::Reading, list::Watched, record::Trigger};
use crate::{
    Frame,
    semantics::{self, PayloadDecoder, continuations},
    things::{
        IThings::Firing, Result, TrustLevel, entry::Thing, grants::WATCH_BIT, observations::RecordedObservations,
    },
};
use alloy_primitives::B256;
use pervade_contracts::ISemantics::{self, DecodedMessage};
use pervade_semantics::Observation;
use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
};

/// A message, or the result of a request, that a thing's triggers are to evaluate.
#[derive(Debug, Clone, Copy)]
pub(in crate::things) struct AcceptedMessage {
    pub(in crate::things) name: B256,
    pub(in crate::things) thing: Thing,
    pub(in crate::things) mapping: B256,
    pub(in crate::things) trust_level: TrustLevel,
    /// The time of the message in Unix milliseconds.
    pub(in crate::things) time_ms: u64,
    /// The sequence number that the device has signed, or zero.
    pub(in crate::things) sequence: u64,
    pub(in crate::things) possible_duplicate: bool,
}

/// An accepted message with its readings, in the order of the payload.
pub(super) struct Message {
    pub(super) header: AcceptedMessage,
    decoder: Option<PayloadDecoder>,
    pub(super) readings: Vec<Reading>,
    observations: Vec<Observation>,
    /// The result of [`Self::as_reading`].
    whole: OnceCell<Box<Reading>>,
}

/// The accepted messages of things that have triggers.
#[derive(Default)]
pub(in crate::things) struct Inbox(Vec<Message>);

impl Inbox {
    /// Adds a message if its thing or fleet has triggers. This costs no gas, so the sender cannot tell the difference.
    pub(in crate::things) fn add(&mut self, header: AcceptedMessage, recorded: Option<RecordedObservations>) {
        if lists_of(&header).next().is_none() {
            return;
        }
        let readings = recorded.as_ref().map(|it| readings_of(it, header.trust_level == TrustLevel::Device));
        let (decoder, observations) = recorded.map(|it| (it.decoded.decoder, it.decoded.payload.observations)).unzip();
        self.0.push(Message {
            header,
            decoder,
            observations: observations.unwrap_or_default(),
            readings: readings.unwrap_or_default(),
            whole: OnceCell::new(),
        });
    }

    /// Makes room for `messages` more messages.
    pub(in crate::things) fn reserve(&mut self, messages: usize) {
        self.0.reserve(messages);
    }

    pub(in crate::things) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether there are several messages, which the sender could publish in separate calls.
    pub(super) fn is_divisible(&self) -> bool {
        self.0.len() > 1
    }

    /// Returns whether the caller may have these messages evaluated on one budget that can run out.
    ///
    /// Anyone can submit a signed message. A stranger could add messages of its own things that use up the budget, so
    /// messages of several things require a caller that is the owner or a gateway of each.
    ///
    /// Returns `None` if the check has used more than `gas` and is not finished.
    pub(super) fn may_share_budget(&self, frame: &mut Frame<'_>, gas: u64) -> Result<Option<bool>> {
        let headers = || self.0.iter().map(|message| &message.header);
        if headers().zip(headers().skip(1)).all(|(first, second)| first.name == second.name) {
            return Ok(Some(true));
        }
        let caller = frame.call().caller;
        let mut checked = BTreeSet::new();
        let gas_at_start = frame.gas_left();
        // An unsigned message in a batch is only accepted from a gateway.
        for header in headers().filter(|header| header.trust_level == TrustLevel::Device) {
            if gas_at_start.saturating_sub(frame.gas_left()) > gas {
                return Ok(None);
            }
            let thing = header.thing.settings();
            if thing.owner() != caller && checked.insert(thing.slot) && !thing.gateways(frame)?.contains(&caller) {
                return Ok(Some(false));
            }
        }
        Ok(Some(true))
    }

    /// Returns the messages for each list of triggers, in order and with their positions in the call.
    pub(super) fn by_list(&self) -> BTreeMap<Watched, Vec<(usize, &Message)>> {
        let mut lists = BTreeMap::<_, Vec<_>>::new();
        for (position, message) in self.0.iter().enumerate() {
            for list in lists_of(&message.header) {
                lists.entry(list).or_default().push((position, message));
            }
        }
        lists
    }
}

fn readings_of(recorded: &RecordedObservations, is_signed: bool) -> Vec<Reading> {
    let &RecordedObservations { ref decoded, ref previous, present_ms } = recorded;
    let mut readings = Reading::of_observations(&decoded.payload.observations, is_signed);
    if let Some(previous) = previous {
        let mut times = BTreeMap::new();
        times.extend(previous.iter().copied());
        // Any reading replaces a latest value that is dated in the future, so a trigger must then store the time itself.
        let is_remembered = readings.iter().all(|reading| reading.time_ms <= present_ms);
        for reading in &mut readings {
            let latest_ms = times.entry([reading.subject, reading.property]).or_default();
            reading.latest_ms = Some(*latest_ms);
            reading.is_remembered = is_remembered;
            if reading.time_ms <= present_ms {
                *latest_ms = reading.time_ms.max(*latest_ms);
            }
        }
    }
    readings
}

fn lists_of(message: &AcceptedMessage) -> impl Iterator<Item = Watched> {
    let own = message.thing.has_triggers().then(|| Watched::new(message.name, &message.thing));
    own.into_iter().chain(Watched::fleet_of(&message.thing))
}

impl Message {
    /// Returns whether the message passes the filters that apply to all of its readings.
    ///
    /// Returns `None` if it has had to compare two mappings, which takes the gas of a whole step. The next call decides.
    pub(super) fn is_for(&self, frame: &mut Frame<'_>, trigger: &Trigger) -> Result<Option<bool>> {
        let header = &self.header;
        let config = &trigger.config;
        let mut mapping = header.mapping;
        if let Some(decoder) = &self.decoder
            && definition::may_continue(frame.rules(), config, mapping, decoder.model())
        {
            match continuations::known(frame, mapping, config.mappingId)? {
                Some(true) => mapping = config.mappingId,
                Some(false) => {}
                None => return continuations::compare(frame, mapping, decoder, config.mappingId).map(|()| None),
            }
        }
        let model = self.decoder.as_ref().map(|decoder| decoder.model().seen_from(config.model)).unwrap_or_default();
        let matches = definition::accepts(config, header.trust_level, mapping, model);
        // The grant on the trigger's own thing or fleet has been checked once for the whole call.
        let may_be_denied = header.thing.fleet() == Some(config.thing) && header.thing.has_own_grants();
        Ok(Some(matches && (!may_be_denied || header.thing.allows(frame, trigger.owner, WATCH_BIT)?)))
    }

    /// Returns the reading that stands for the whole message.
    pub(super) fn as_reading(&self) -> Reading {
        **self.whole.get_or_init(|| Box::new(Reading::of_all(self.header.name, self.header.time_ms, &self.readings)))
    }

    /// Returns the message as a contract receives it with this firing.
    pub(super) fn decoded(&self, firing: &Firing) -> DecodedMessage {
        let header = &self.header;
        DecodedMessage {
            thing: header.name,
            mappingId: header.mapping,
            trustLevel: (header.trust_level as u8).try_into().unwrap_or(ISemantics::TrustLevel::None),
            sequence: header.sequence,
            timeMs: firing.timeMs,
            late: firing.late,
            possibleDuplicate: header.possible_duplicate,
            values: self.observations.iter().cloned().map(semantics::to_abi).collect(),
        }
    }
}

//! Alarms, which are the firings of the triggers that watch for a fault. An alarm is open while its trigger's state in
//! the Things precompile shows that the condition still holds. The alarms of private devices have only
//! what their firings make public.
use alloy_primitives::{Address, B256};
use pervade_contracts::IThings::TriggerKind;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The kinds of trigger whose firings are alarms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum AlarmKind {
    Threshold,
    Sustained,
    Silence,
}

impl AlarmKind {
    pub(super) const fn of(kind: TriggerKind) -> Option<Self> {
        match kind {
            TriggerKind::Threshold => Some(Self::Threshold),
            TriggerKind::Sustained => Some(Self::Sustained),
            TriggerKind::Silence => Some(Self::Silence),
            _ => None,
        }
    }
}

/// The identity of a trigger's state. At most one alarm is open for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AlarmKey {
    pub(super) thing: B256,
    pub(super) trigger: u64,
    pub(super) subject: B256,
}

/// The private stream that a trigger watches.
#[derive(Debug, Clone, Copy)]
pub(super) struct AlarmStream {
    pub(super) id: B256,
    pub(super) owner: Address,
}

/// One firing.
#[derive(Debug, Clone)]
pub(super) struct Alarm {
    pub(super) key: AlarmKey,
    pub(super) kind: AlarmKind,
    /// The contract that owns the trigger.
    pub(super) contract: Address,
    pub(super) stream: Option<AlarmStream>,
    /// The value, unless it is private or the firing is unknown.
    pub(super) value: Option<f64>,
    pub(super) time_ms: u64,
    /// The block that delivered the firing.
    pub(super) block: u64,
    pub(super) is_late: bool,
    pub(super) is_open: bool,
}

impl Alarm {
    /// Returns whether the chain cannot tell if the condition holds. Of private triggers, only `Silence` reports its end.
    pub(super) fn is_unresolved(&self) -> bool {
        self.stream.is_some() && self.kind != AlarmKind::Silence
    }
}

/// The alarms, numbered in chain order.
#[derive(Debug, Default)]
pub(super) struct Alarms {
    all: BTreeMap<u64, Alarm>,
    /// The thing and the number of each alarm.
    by_thing: BTreeSet<(B256, u64)>,
    open: BTreeMap<AlarmKey, u64>,
    /// The number of the open alarms that report silence.
    silences: u32,
    cleared: BTreeSet<u64>,
    next: u64,
    capacity: usize,
    /// The block from which no closed alarm is missing, if an earlier one may be.
    oldest_block: Option<u64>,
}

impl Alarms {
    pub(super) fn new(capacity: usize) -> Self {
        Self { capacity, ..Self::default() }
    }

    pub(super) fn newest_first(&self) -> impl Iterator<Item = &Alarm> {
        self.all.values().rev()
    }

    /// Returns the alarms that can be of a thing and in a state, newest first. The caller must still check each one.
    pub(super) fn candidates(&self, thing: Option<B256>, is_open: Option<bool>) -> impl Iterator<Item = &Alarm> {
        let numbers: Option<BTreeSet<u64>> = match (thing, is_open) {
            (Some(thing), _) => Some(self.by_thing.range((thing, 0)..=(thing, u64::MAX)).map(|it| it.1).collect()),
            (None, Some(true)) => Some(self.open.values().copied().collect()),
            (None, _) => None,
        };
        let all = numbers.is_none().then(|| self.newest_first());
        let some = numbers.unwrap_or_default().into_iter().rev().filter_map(move |number| self.all.get(&number));
        all.into_iter().flatten().chain(some)
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    pub(super) fn open_count(&self) -> usize {
        self.open.len()
    }

    pub(super) const fn open_silences(&self) -> u32 {
        self.silences
    }

    pub(super) const fn oldest_block(&self) -> Option<u64> {
        self.oldest_block
    }

    /// Records that alarms from before a block may be missing.
    pub(super) fn omit_before(&mut self, block: u64) {
        self.oldest_block = self.oldest_block.max(Some(block));
    }

    pub(super) fn open_keys(&self) -> impl Iterator<Item = AlarmKey> + '_ {
        self.open.keys().copied()
    }

    pub(super) fn open_of_thing(&self, thing: B256) -> Vec<AlarmKey> {
        let from = self.open.range(AlarmKey { thing, trigger: 0, subject: B256::ZERO }..);
        from.map(|(key, _)| *key).take_while(|key| key.thing == thing).collect()
    }

    /// Adds an alarm. If it is open, no other alarm with its key may be.
    pub(super) fn push(&mut self, alarm: Alarm) {
        if alarm.is_open {
            self.open.insert(alarm.key, self.next);
            self.silences += u32::from(alarm.kind == AlarmKind::Silence);
        } else {
            self.cleared.insert(self.next);
        }
        self.by_thing.insert((alarm.key.thing, self.next));
        self.all.insert(self.next, alarm);
        self.next += 1;
    }

    /// Clears the open alarm with this key, and returns it.
    pub(super) fn clear(&mut self, key: AlarmKey) -> Option<&Alarm> {
        let number = self.open.remove(&key)?;
        self.cleared.insert(number);
        let alarm = self.all.get_mut(&number)?;
        alarm.is_open = false;
        self.silences -= u32::from(alarm.kind == AlarmKind::Silence);
        Some(alarm)
    }

    /// Forgets the oldest cleared alarms that exceed the capacity. If that is not enough, returns the oldest open one.
    pub(super) fn forget_cleared(&mut self) -> Option<AlarmKey> {
        while self.all.len() > self.capacity {
            let Some(number) = self.cleared.pop_first() else { return self.all.values().next().map(|alarm| alarm.key) };
            if let Some(forgotten) = self.all.remove(&number) {
                self.by_thing.remove(&(forgotten.key.thing, number));
                self.omit_before(forgotten.block.saturating_add(1));
            }
        }
        None
    }
}

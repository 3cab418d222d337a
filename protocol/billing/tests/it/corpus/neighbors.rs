//! The public readings that can be the nearest one beyond an end of an item's time.
use alloy_primitives::{B256, Bytes, I256, Keccak256, Log};
use alloy_sol_types::{SolEvent, SolValue};
use pervade_billing::sources::reading_times;
use pervade_contracts::{
    ISemantics::{self, Observed, TimeSource, ValueKind},
    IThings::{KeyType, MessagesSigned},
    addresses::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
    agreements::Source,
    key_hash,
    signers::Signer,
};
use pervade_rules::Rules;
use serde::Deserialize;
use std::{collections::BTreeMap, convert::Infallible};

/// Some sources, and the messages of one receipt. The first message is from second 1, the next from second 2, and so on.
#[derive(Deserialize)]
pub struct Case {
    sources: Vec<Origin>,
    messages: Vec<Message>,
    /// The seconds of the messages that each source admits.
    admitted: Vec<Vec<u64>>,
}

/// What a source requires, or what a message has. Each byte stands for an ID or a key that repeats it.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Origin {
    thing: u8,
    mapping: u8,
    subject: u8,
    property: u8,
    /// The index of a trust level.
    trust: u8,
    key: Option<u8>,
}

/// A message with one value.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Message {
    #[serde(flatten)]
    origin: Origin,
    has_substitute_time: bool,
    /// Whether the value needs more than 128 bits.
    is_too_large: bool,
}

pub fn run(case: &Case, _: &'static Rules, digest: &mut Keccak256) {
    let logs = Vec::from_iter(case.messages.iter().zip(1..).flat_map(|(message, second)| message.logs(second)));
    let sources = Vec::from_iter(case.sources.iter().map(Origin::source));
    let mut by_thing = BTreeMap::<B256, Vec<&Source>>::new();
    for source in &sources {
        by_thing.entry(source.thing).or_default().push(source);
    }

    let mut admitted = vec![Vec::new(); sources.len()];
    let Ok(()) = reading_times(&logs, &by_thing, |source, mapping, second| {
        let index = sources.iter().position(|it| std::ptr::eq(it, source)).unwrap();
        admitted[index].push((mapping, second));
        Ok::<(), Infallible>(())
    });
    digest.update(admitted.abi_encode());

    let seconds = Vec::from_iter(admitted.iter().map(|own| Vec::from_iter(own.iter().map(|(_, second)| *second))));
    assert_eq!(seconds, case.admitted);
}

impl Origin {
    fn key(&self) -> Option<Bytes> {
        self.key.map(|byte| Bytes::from(vec![byte; 33]))
    }

    fn source(&self) -> Source {
        Source {
            thing: B256::repeat_byte(self.thing),
            device: B256::ZERO,
            mappingId: B256::repeat_byte(self.mapping),
            subject: B256::repeat_byte(self.subject),
            property: B256::repeat_byte(self.property),
            minTrustLevel: self.trust.try_into().unwrap(),
            keyType: if self.key.is_some() { KeyType::Secp256k1 } else { KeyType::None },
            key: self.key().unwrap_or_default(),
        }
    }
}

impl Message {
    fn logs(&self, second: u64) -> Vec<Log> {
        let origin = &self.origin;
        let value = ISemantics::Value {
            property: B256::repeat_byte(origin.property),
            kind: ValueKind::Number,
            number: if self.is_too_large { I256::MAX } else { I256::ONE },
            exponent: 0,
            unit: B256::ZERO,
        };
        let observed = Observed {
            source: B256::repeat_byte(origin.thing),
            subject: B256::repeat_byte(origin.subject),
            mappingId: B256::repeat_byte(origin.mapping),
            // The last millisecond shows that a time is rounded down.
            timeMs: second * 1_000 + 999,
            timeSource: if self.has_substitute_time { TimeSource::Fallback } else { TimeSource::Payload },
            trustLevel: origin.trust.try_into().unwrap(),
            possibleDuplicate: false,
            values: vec![value],
            data: Vec::new(),
        };

        let mut logs = vec![Log { address: SEMANTICS_ADDRESS, data: observed.encode_log_data() }];
        if let Some(key) = origin.key() {
            let signer = Signer { sequence: second, key: key_hash(KeyType::Secp256k1 as u8, &key), logs: 1 };
            let signed = MessagesSigned { signers: signer.encode().into() };
            logs.push(Log { address: THINGS_ADDRESS, data: signed.encode_log_data() });
        }
        logs
    }
}

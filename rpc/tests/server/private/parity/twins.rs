//! Sends the same messages to a public and a private twin of each device, and reads them back in every way.
use super::{
    super::{bundles::prove, feed::pages, *},
    model::{Reading, Report, Signature},
};
use alloy_primitives::U64;
use pervade_client::ChainIdentity;
use pervade_contracts::{IThings, Register, digest, thing_name};
use pervade_proofs::{BundleError, BundleVerifier, Completeness, GenesisAnchor, ProvedReading};
use pervade_rpc_types::{EventFilter, EventKind, ObservationEntry, ProofBundle, ReadingView, TrustLevel};
use pervade_sinks::{EventId, ExportFormat, ReadingWriter};
use std::ops::Range;

pub(super) const DEVICES: [u32; 2] = [1, SIGNING];

pub(super) fn public_id(device: u32) -> String {
    format!("urn:public:{device}")
}

impl Fixture {
    /// Starts a node on whose chain each of [`DEVICES`] also has a public twin.
    pub(super) async fn with_twins(member: u32) -> Self {
        Self::add_twins(Self::start(member).await).await
    }

    pub(super) async fn add_twins(fixture: Self) -> Self {
        let owner = signer().address();
        for device in DEVICES {
            let id = public_id(device);
            let [thing, _] = fixture.twins(device);
            let description = json!({
                "@context": "https://www.w3.org/2022/wot/td/v1.1", "id": id, "title": "Twin",
                "securityDefinitions": {"open": {"scheme": "nosec"}}, "security": "open",
            });
            let possession = digest(&Register { id: id.clone(), owner }, fixture.node.spec.signing_domain());
            let (kind, key, possession) = match device {
                SIGNING => (IThings::KeyType::Secp256k1, device_public_key(), sign(&device_key(), possession)),
                _ => (IThings::KeyType::None, Vec::new(), Vec::new()),
            };
            let [key, description, possession] =
                [key, description.to_string().into_bytes(), possession].map(Into::into);
            fixture.send(&IThings::registerCall { id, keyType: kind, key, description, possession }).await;
            fixture.send(&IThings::assignGatewaysCall { thing, gateways: vec![owner] }).await;
            let level = if device == SIGNING { TrustLevel::Device } else { TrustLevel::Gateway };
            fixture.send(&IThings::setMinTrustLevelCall { thing, minimum: (level as u8).try_into().unwrap() }).await;
        }
        fixture
    }

    pub(super) async fn count_readings(&self, device: u32) {
        self.send(&IThings::countReadingsCall { thing: self.twins(device)[0] }).await;
    }

    /// Returns the identifiers of the public and of the private twin.
    pub(super) fn twins(&self, device: u32) -> [B256; 2] {
        [thing_name(signer().address(), &public_id(device)), self.tag(device)]
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.node.storage.head().header().timestamp * 1_000
    }

    fn envelope(&self, report: &Report, thing: B256) -> IThings::Message {
        let key = match report.signature {
            Signature::None => None,
            Signature::Valid => Some(device_key()),
            Signature::Forged => Some(reader_key()),
        };
        let mut message = IThings::Message {
            thing,
            sequence: report.value as u64,
            observedAtMs: if key.is_some() { report.signed_ms } else { self.now_ms() },
            mappingId: self.mapping,
            payload: report.payload().into_bytes().into(),
            signature: Default::default(),
        };
        let signed = pervade_contracts::DeviceMessage::of(&message, 1, keccak256(&message.payload));
        let signature = key.map(|key| sign(&key, digest(&signed, self.node.spec.signing_domain())));
        message.signature = signature.unwrap_or_default().into();
        message
    }

    /// Returns the message that a gateway submits for a private device.
    pub(super) fn private_message(&self, report: &Report) -> DeviceMessage {
        let sent = self.envelope(report, self.tag(report.device));
        let numbers = [sent.sequence, sent.observedAtMs].map(u64::to_be_bytes);
        let rest = [&sent.thing[..], numbers.as_flattened(), &sent.mappingId[..], &sent.signature[..]].concat();
        let signature = if sent.signature.is_empty() { sent.signature } else { rest.into() };
        let message = Message {
            time_ms: self.now_ms(),
            mapping: self.mapping,
            possible_duplicate: false,
            is_backlog: false,
            payload: sent.payload,
            signature,
        };
        DeviceMessage { device_id: device_id(report.device), message }
    }

    /// Delivers messages that arrive now on both paths. Returns the time of the block with the public ones, at which
    /// the private ones from an unset clock arrive.
    pub(super) async fn deliver(&mut self, reports: &[Report]) -> u64 {
        let messages = reports.iter().map(|it| self.envelope(it, self.twins(it.device)[0])).collect();
        let mut private: Vec<_> = reports.iter().map(|it| self.private_message(it)).collect();
        self.send(&IThings::publishBatchCall { messages }).await;
        let block_ms = self.now_ms();
        for next in private.iter_mut().filter(|it| it.message.claimed_id().is_some_and(|id| id.time_ms < DAY_MS)) {
            next.message.time_ms = block_ms;
        }
        self.commit_messages(private, MessageDates::date).await;
        block_ms
    }

    /// Returns the items of one member of all pages of a query, whose filter has the members of `more` too.
    pub(super) async fn query(
        &self,
        method: &str,
        member: &str,
        source: B256,
        period: &Range<u64>,
        mut more: Value,
    ) -> Vec<Value> {
        more["source"] = json!(source);
        more["fromTimeMs"] = json!(hex_of(period.start));
        more["toTimeMs"] = json!(hex_of(period.end));
        let mut found = Vec::new();
        loop {
            let page = self.node.call(method, json!([more])).await;
            found.extend(page[member].as_array().unwrap().iter().cloned());
            more["cursor"] = page["next"].clone();
            if page["next"].is_null() {
                return found;
            }
        }
    }

    pub(super) async fn readings(&self, method: &str, source: B256, period: &Range<u64>, more: Value) -> Vec<Reading> {
        let reading = |entry: Value| {
            let ObservationEntry { observation: it, trust_level, .. } =
                serde_json::from_str(&entry.to_string()).unwrap();
            let time_ms = it.time_ms.to();
            let value = it.value.get().parse().unwrap();
            Reading {
                time_ms,
                property: it.property,
                value,
                time_source: it.time_source,
                trust_level: trust_level.unwrap(),
            }
        };
        self.query(method, "observations", source, period, more).await.into_iter().map(reading).collect()
    }

    /// Returns the time, the value and the trust level in each line of an export.
    pub(super) async fn exported(&self, source: B256, period: &Range<u64>) -> Vec<Value> {
        let [from_time_ms, to_time_ms, limit] = [period.start, period.end, 7].map(|number| Some(U64::from(number)));
        let kinds = vec![EventKind::Reading];
        let source = vec![source];
        let mut file = Vec::new();
        let view = Some(ReadingView::Corrected);
        let filter =
            EventFilter { kinds, source, view, private: true, from_time_ms, to_time_ms, limit, ..Default::default() };
        let events = pages(self, filter, &mut EventId::default()).await.concat();
        ReadingWriter::new(&mut file, ExportFormat::Jsonl).unwrap().write(&events).unwrap();
        let lines = serde_json::Deserializer::from_slice(&file).into_iter::<Value>().map(Result::unwrap);
        lines.map(|line| json!([line["time"], line["text"], line["trustLevel"]])).collect()
    }

    pub(super) async fn bundles(&self, source: B256, period: &Range<u64>) -> Vec<ProofBundle> {
        let [checkpoint, from, to] = [self.node.storage.head().number(), period.start, period.end].map(hex_of);
        let request = json!({
            "source": source, "fromTimeMs": from, "toTimeMs": to,
            "checkpoint": checkpoint, "toBlock": checkpoint, "complete": true,
        });
        prove(self, request).await
    }

    pub(super) fn verified(
        &self,
        bundles: &[ProofBundle],
    ) -> Result<(Vec<Reading>, Option<Completeness>), BundleError> {
        let chain = ChainIdentity { chain_id: CHAIN_ID, genesis_hash: self.node.spec.genesis_hash() };
        let genesis = GenesisAnchor { chain, header: Vec::new(), validators: Vec::new() };
        let mut verifier = BundleVerifier::new(Some(genesis), Some(self.node.storage.head().hash));
        let mut readings = Vec::new();
        for bundle in bundles {
            for ProvedReading { time_ms, property, text, time_source, trust_level, .. } in verifier.verify(bundle)? {
                readings.push(Reading { time_ms, property, value: text.parse().unwrap(), time_source, trust_level });
            }
        }
        Ok((readings, verifier.completeness()?))
    }
}

fn sign(key: &PrivateKeySigner, digest: B256) -> Vec<u8> {
    key.sign_hash_sync(&digest).unwrap().as_bytes().to_vec()
}

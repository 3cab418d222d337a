//! Runs histories on revm, against the precompile.
use crate::trigger_model::{
    generate::{BASE_FEE, TRIGGERS},
    history::{
        Call, Content, Ids, Intervention, Mapping, Message, Operation, Outcome, Point, Reading, Rule, Setup,
        TOLERANCE_SECONDS,
    },
};
use alloy_primitives::{Address, B256, Bytes, I256, Log, U256, keccak256};
use alloy_signer::SignerSync;
use alloy_signer_local::PrivateKeySigner;
use alloy_sol_types::{SolCall, SolEvent};
use pervade_chainspec::{
    PervadeConfig,
    params::{SEMANTICS_ADDRESS, THINGS_ADDRESS},
};
use pervade_contracts::{
    DeviceMessage, ISemantics,
    IThings::{self, KeyType, TrustLevel},
    ProtocolVersion, Register, digest,
};
use pervade_evm_ext::test_utils::{DOMAIN, Harness, forwarder};

/// The owner of all things.
const OWNER: Address = Address::repeat_byte(0xa1);
const GATEWAY: Address = Address::repeat_byte(0xa2);
/// The amount in wei that is enough for any trigger in any history.
const FUNDS: U256 = U256::from_limbs([1 << 50, 0, 0, 0]);
const WATCH: u8 = 8;

/// Returns the contract that owns a trigger. It forwards all calls to the precompile, so its actions fail.
fn consumer(trigger: usize) -> Address {
    Address::repeat_byte(0xc0 + u8::try_from(trigger).unwrap())
}

fn id_of(trigger: usize) -> U256 {
    U256::from(trigger + 1)
}

/// A chain that starts each history from the same state.
pub struct Chain {
    pub ids: Ids,
    harness: Harness,
    /// Holds the initial state.
    prepared: Harness,
    key: PrivateKeySigner,
    sequence: u64,
}

impl Chain {
    pub fn precompile() -> Self {
        Self::of_version(ProtocolVersion::LATEST)
    }

    pub fn of_version(version: ProtocolVersion) -> Self {
        let mut chain = Self::new(version);
        chain.ids.is_version_3 = version == ProtocolVersion::V3;
        chain.ids.mappings = [true, false].map(|falls_back| chain.define(falls_back));
        chain.register();
        chain.freeze()
    }

    fn new(protocol_version: ProtocolVersion) -> Self {
        let code = forwarder(THINGS_ADDRESS, 0xf1);
        let contracts: Vec<_> = (0..TRIGGERS).map(|trigger| (consumer(trigger), &code[..])).collect();
        let [harness, prepared] = [(); 2].map(|()| {
            let config = PervadeConfig { protocol_version, ..PervadeConfig::new(Vec::new(), 200_000_000) };
            let mut harness = Harness::with_code(config, &[OWNER, GATEWAY], &contracts);
            harness.evm.ctx.block.basefee = BASE_FEE;
            harness
        });
        let key = PrivateKeySigner::from_bytes(&B256::repeat_byte(1)).unwrap();
        Self { ids: Ids::default(), harness, prepared, key, sequence: 0 }
    }

    fn freeze(mut self) -> Self {
        std::mem::swap(&mut self.harness, &mut self.prepared);
        self
    }

    /// Defines a model, and a mapping for it that reads one array for each rule.
    fn define(&mut self, falls_back: bool) -> Mapping {
        let property = |rule: &Rule| ISemantics::Property {
            property: rule.property(),
            iri: rule.iri().into(),
            kind: rule.kind(),
            unit: String::new(),
            exponent: if rule.kind() == ISemantics::ValueKind::Number { rule.exponent() } else { 0 },
            minimum: I256::MIN,
            maximum: I256::MAX,
        };
        let iri = format!("urn:model:{falls_back}");
        let properties = Rule::ALL[1..].iter().map(property).collect();
        let model = ISemantics::defineModelCall { iri, properties };
        let model = self.harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &model).unwrap();
        let rules = Rule::ALL.map(|rule| {
            let tolerance = format!(r#"{{"past": {TOLERANCE_SECONDS}, "future": {TOLERANCE_SECONDS}}}"#);
            let time = format!(
                r#""time": {{"path": "@[2]", "format": "unix-ms", "tolerance": {tolerance}, "fallback": {falls_back}}}"#
            );
            let members = match rule {
                Rule::PlainTemperature => r#""value": "@[1]""#.to_owned(),
                Rule::Position => format!(r#""position": {{"latitude": "@[1][0]", "longitude": "@[1][1]"}}, {time}"#),
                _ => format!(r#""value": "@[1]", {time}"#),
            };
            format!(r#"{{"property": "{}", "each": "$[{}]", "subject": "@[0]", {members}}}"#, rule.iri(), rule as u8)
        });
        let program = format!(r#"{{"observations": [{}]}}"#, rules.join(",")).into_bytes().into();
        let mapping = ISemantics::defineMappingCall { model, format: ISemantics::Format::Json, program };
        let id = self.harness.send(OWNER, SEMANTICS_ADDRESS, U256::ZERO, &mapping);
        Mapping { id: id.unwrap_or_else(|failure| panic!("{}", self.harness.explain(&failure))), model, falls_back }
    }

    fn register(&mut self) {
        let description = |members: &str| -> Bytes {
            let security = r#""securityDefinitions": {"n": {"scheme": "nosec"}}, "security": "n""#;
            let context = r#""@context": "https://www.w3.org/2022/wot/td/v1.1""#;
            format!(r#"{{{context}, {members} "title": "T", {security}}}"#).into_bytes().into()
        };
        let keyless = IThings::registerCall {
            id: "urn:example:thing".to_owned(),
            keyType: KeyType::None,
            key: Bytes::new(),
            description: description(""),
            possession: Bytes::new(),
        };
        let id = "urn:example:signing-thing".to_owned();
        let keyed = IThings::registerCall {
            keyType: KeyType::Secp256k1,
            key: self.key.credential().verifying_key().to_encoded_point(true).as_bytes().to_vec().into(),
            possession: self.sign(digest(&Register { id: id.clone(), owner: OWNER }, DOMAIN)),
            id,
            ..keyless.clone()
        };
        self.ids.things = [keyed, keyless].map(|call| self.as_owner(&call));
        let model = description(r#""@type": "tm:ThingModel","#);
        let fleet = self.as_owner(&IThings::registerFleetCall { id: "urn:example:{{N}}".to_owned(), model });
        let instances =
            self.as_owner(&IThings::enrollCall { fleet, instances: vec![vec!["1".into()], vec!["2".into()]] });
        self.ids.fleet = fleet;
        self.ids.instances = instances.try_into().unwrap();
        for thing in [self.ids.things[0], self.ids.things[1], fleet] {
            self.as_owner(&IThings::assignGatewaysCall { thing, gateways: vec![GATEWAY] });
            self.as_owner(&IThings::setMinTrustLevelCall { thing, minimum: TrustLevel::Gateway });
            (0..TRIGGERS).for_each(|trigger| self.grant(thing, trigger, WATCH));
        }
    }

    fn sign(&self, digest: B256) -> Bytes {
        self.key.sign_hash_sync(&digest).unwrap().as_bytes().to_vec().into()
    }

    fn as_owner<C: SolCall>(&mut self, call: &C) -> C::Return {
        let result = self.harness.send(OWNER, THINGS_ADDRESS, U256::ZERO, call);
        result.unwrap_or_else(|failure| panic!("{}: {failure:?} {}", C::SIGNATURE, self.harness.explain(&failure)))
    }

    fn grant(&mut self, thing: B256, trigger: usize, operations: u8) {
        self.as_owner(&IThings::grantCall { thing, consumer: consumer(trigger), operations, expiry: u64::MAX });
    }

    /// Returns to the initial state.
    fn reset(&mut self) {
        self.harness.evm.ctx.journaled_state.database = self.prepared.evm.ctx.journaled_state.database.clone();
        self.harness.evm.ctx.block = self.prepared.evm.ctx.block.clone();
        self.sequence = 0;
    }

    pub fn run(&mut self, setup: &Setup, operations: &[Operation]) -> Vec<Outcome> {
        self.reset();
        for (index, trigger) in setup.triggers.iter().enumerate() {
            let create = IThings::createTriggerCall { trigger: trigger.clone() };
            let id = self.harness.send(OWNER, consumer(index), FUNDS, &create);
            assert_eq!(id.map_err(|failure| failure.reason()), Ok(id_of(index)));
        }
        let mut calls = vec![Vec::new(); setup.triggers.len()];
        let mut block = 0;
        for operation in operations {
            match operation {
                Operation::Publish(messages) => self.publish(messages),
                Operation::Intervene(intervention) => self.intervene(setup, *intervention),
                Operation::NextBlock(seconds) => {
                    for log in self.next_block(*seconds) {
                        if log.topics()[0] == IThings::Triggered::SIGNATURE_HASH {
                            let event = IThings::Triggered::decode_log(&log).unwrap().data;
                            calls[event.triggerId.to::<usize>() - 1].push(Call { block, firing: event.firing });
                        }
                    }
                    block += 1;
                }
            }
        }
        calls.into_iter().enumerate().map(|(index, calls)| self.outcome(index, calls)).collect()
    }

    fn outcome(&mut self, index: usize, calls: Vec<Call>) -> Outcome {
        let state = self.as_owner(&IThings::triggerOfCall { triggerId: id_of(index) });
        assert_eq!(state.pending_, 0, "trigger {index} has undelivered entries");
        Outcome { calls, status: state.status, firings: state.firings }
    }

    /// Ends a block, starts the next one, and returns the logs of the end-of-block phase.
    fn next_block(&mut self, seconds: u64) -> Vec<Log> {
        // A notice that arises during delivery waits for the next block. Blocks with the same time deliver it.
        let mut logs = Vec::new();
        let mut new = self.harness.run_scheduled_calls();
        while !new.is_empty() {
            logs.append(&mut new);
            self.harness.start_block(0);
            new = self.harness.run_scheduled_calls();
        }
        self.harness.start_block(seconds);
        logs
    }

    fn publish(&mut self, messages: &[Message]) {
        let batch =
            IThings::publishBatchCall { messages: messages.iter().map(|message| self.encode(message)).collect() };
        let codes = self.harness.send(GATEWAY, THINGS_ADDRESS, U256::ZERO, &batch).unwrap();
        let expected = messages.iter().map(|message| if message.accepted_readings().is_some() { 0 } else { 5 });
        assert_eq!(codes, expected.collect::<Vec<u16>>(), "{batch:?}");
    }

    fn encode(&mut self, message: &Message) -> IThings::Message {
        let payload = match message.content {
            Content::Mapped(_) => {
                let of_rule = |rule| message.readings.iter().filter(move |reading| reading.rule == rule).map(json);
                format!("[[{}]]", Rule::ALL.map(|rule| of_rule(rule).collect::<Vec<_>>().join(",")).join("],["))
            }
            Content::Unmapped | Content::DeathCertificate => String::new(),
        };
        self.sequence += 1;
        let mut encoded = IThings::Message {
            thing: message.thing,
            sequence: self.sequence,
            observedAtMs: message.time_ms,
            mappingId: message.mapping().id,
            payload: payload.into_bytes().into(),
            signature: Bytes::new(),
        };
        if message.trust == TrustLevel::Device {
            let signed = DeviceMessage {
                thing: encoded.thing,
                generation: 1,
                sequence: encoded.sequence,
                observedAtMs: encoded.observedAtMs,
                mappingId: encoded.mappingId,
                payloadHash: keccak256(&encoded.payload),
            };
            encoded.signature = self.sign(digest(&signed, DOMAIN));
        }
        encoded
    }

    fn intervene(&mut self, setup: &Setup, intervention: Intervention) {
        match intervention {
            Intervention::Drain(trigger) => {
                let value = self.as_owner(&IThings::balanceOfCall { account: consumer(trigger) }).free;
                let withdraw = IThings::withdrawCall { to: OWNER, value };
                self.harness.send(OWNER, consumer(trigger), U256::ZERO, &withdraw).unwrap();
            }
            Intervention::Revoke(trigger) => self.grant(setup.triggers[trigger].thing, trigger, 0),
            Intervention::Restore(trigger) => {
                let fund = IThings::fundCall { account: consumer(trigger) };
                self.harness.send(OWNER, THINGS_ADDRESS, FUNDS, &fund).unwrap();
                if self.status(trigger) == IThings::TriggerStatus::Suspended {
                    self.grant(setup.triggers[trigger].thing, trigger, WATCH);
                    self.as_owner(&IThings::resumeTriggerCall { triggerId: id_of(trigger) });
                }
            }
            Intervention::Delete(trigger) => {
                if self.status(trigger) != IThings::TriggerStatus::Ended {
                    self.as_owner(&IThings::deleteTriggerCall { triggerId: id_of(trigger) });
                }
            }
            Intervention::Reconfigure(thing) => {
                // The list must change. Its second gateway never attests anything.
                self.sequence += 1;
                let gateways = vec![GATEWAY, Address::from_word(U256::from(self.sequence).into())];
                self.as_owner(&IThings::assignGatewaysCall { thing, gateways });
            }
            Intervention::GrantOnInstance { trigger, instance, may_watch } => {
                self.grant(instance, trigger, if may_watch { WATCH } else { 0 });
            }
        }
    }

    fn status(&mut self, trigger: usize) -> IThings::TriggerStatus {
        self.as_owner(&IThings::triggerOfCall { triggerId: id_of(trigger) }).status
    }
}

fn json(reading: &Reading) -> String {
    let Point { latitude, longitude } = Point::unpack(reading.value);
    let value = match reading.rule {
        Rule::Temperature | Rule::PlainTemperature => format!("{}e-2", reading.value.as_i64()),
        Rule::Door => (!reading.value.is_zero()).to_string(),
        Rule::Position => format!("[{latitude}e-7,{longitude}e-7]"),
        Rule::Label => r#""label""#.to_owned(),
    };
    format!(r#"["{}",{value},{}]"#, reading.subject, reading.timestamp_ms.unwrap_or_default())
}

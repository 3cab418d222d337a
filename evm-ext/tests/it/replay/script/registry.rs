//! Registration, descriptions, keys, grants, fleets, transfers and balances.
use super::{devices::*, *};
use pervade_contracts::{IThings::*, thing_name};

pub(super) fn record(chain: &mut Recorder) {
    let thing = things(chain);
    descriptions(chain);
    grants(chain);
    fleets(chain, thing);
    transfers(chain);
    balances(chain);
}

fn things(chain: &mut Recorder) -> B256 {
    let id = "urn:example:a";
    let key = Key { kind: KeyType::Secp256k1, seed: 50 };
    let thing = thing_name(OWNER.address(), id);
    let valid = keyed_registration(chain, id, key);
    chain.send(OTHER, valid.clone()).gives("InvalidProof");
    chain.send(OWNER, valid.clone());
    chain.send(OWNER, valid.clone()).gives("IdInUse");
    chain.send(OWNER, registration("")).gives("Limit.IdBytes");
    chain.send(OWNER, registerCall { possession: bytes([1]), ..registration("urn:example:b") }).gives("InvalidProof");
    chain.limit(OWNER, "Limit.IdBytes", 256, |length| registration(&format!("urn:{}", filler(length - 4))));
    chain.send(OTHER, thingOfCall { thing });
    // An ID of up to 31 bytes fits into its slot.
    for length in [31, 32, 256, 257] {
        let id = format!("urn:{}", filler(length - 4));
        chain.send(OWNER, registration(&id)).any();
        chain.send(OTHER, thingOfCall { thing: thing_name(OWNER.address(), &id) }).any();
        chain.send(OTHER, resolveCall { owner: OWNER.address(), id }).any();
    }
    chain.send(OTHER, thingOfCall { thing: word(1) }).gives("UnknownThing");
    chain.send(OTHER, resolveCall { owner: OWNER.address(), id: id.into() });
    chain.send(OTHER, resolveCall { owner: OTHER.address(), id: id.into() }).gives("UnknownId");

    let rotate = |kind, key: &[u8]| rotateKeyCall { thing, keyType: kind, key: bytes(key) };
    chain.send(OWNER, rotate(KeyType::Secp256k1, &OTHER.public_key()));
    chain.send(OWNER, rotate(KeyType::P256, &[4; 66])).gives("Limit.KeyBytes");
    for kind in KEY_TYPES {
        let key = Key { kind, seed: 51 }.public();
        chain.send(OWNER, rotate(kind, &key));
        chain.send(OWNER, rotate(kind, &key[1..])).any();
        chain.send(OWNER, rotate(kind, &vec![0; key.len()])).any();
        chain.send(OWNER, rotate(KeyType::None, &key)).gives("InvalidProof");
    }
    chain.send(OWNER, rotate(KeyType::None, &[]));

    let assign = |gateways| assignGatewaysCall { thing, gateways };
    chain.send(OTHER, gatewaysOfCall { thing });
    chain.send(OWNER, assign(addresses(&GATEWAYS[..2])));
    chain.send(OWNER, assign(addresses(&[OWNER, OTHER, OWNER]))).gives("DuplicateGateway");
    chain.limit(OWNER, "Limit.Gateways", 64, |count| assign((0..count).map(unused_address).collect()));
    chain.send(OWNER, setMinTrustLevelCall { thing, minimum: TrustLevel::Quorum });
    chain.send(OTHER, minTrustLevelOfCall { thing });
    chain.send(OTHER, retireCall { thing }).gives("NotAuthorized");
    chain.send(OWNER, retireCall { thing });
    chain.send(OWNER, valid);
    chain.send(OTHER, thingOfCall { thing });
    chain.block();
    thing
}

fn descriptions(chain: &mut Recorder) {
    let id = "urn:example:described";
    let thing = sensor(chain, id);
    let update = |description| updateCall { thing, description };
    let plain = description(id, word(1), "");
    chain.send(OWNER, update(bytes(&plain)));
    chain.send(OWNER, update(bytes("{}"))).gives("InvalidDescription");
    chain.limit(OWNER, "Limit.DescriptionBytes", 16 << 10, |length| update(padded(&plain, length)));
    for depth in 30..=33 {
        let more = format!(r#","x":{}{}"#, "[".repeat(depth), "]".repeat(depth));
        chain.send(OWNER, update(bytes(description(id, word(1), &more)))).any();
    }
    // Each string, number and member name of a rich description is replaced in turn.
    let more = r#","@type":["Thing"],"titles":{"de":"L"},"support":"mailto:a@example.com","created":"2018-11-13T20:20:39Z",
"modified":"2018-11-13T20:20:39.5+02:00",
"base":"coap://l.example/","version":{"instance":"1"},"profile":["https://p.example"],
"schemaDefinitions":{"e":{"type":"object","properties":{"p":{"items":{}}},"required":["p"]}},
"uriVariables":{"s":{"type":"integer","minimum":0,"enum":[1,2],"readOnly":true}},"forms":[{"href":"all","op":"readallproperties"}],
"links":[{"href":"a","rel":"icon","sizes":"16x16","hreflang":["de"]},{"href":"b","rel":"type","hreflang":"de-AT"}],
"events":{"hot":{"data":{"type":"array","minItems":1,"items":[{"multipleOf":0.5,"oneOf":[{"type":"null"}]}]},
"forms":[{"href":"h","op":["subscribeevent"],"security":"b","subprotocol":"sse","response":{"contentType":"text/plain"},
"additionalResponses":[{"success":false,"schema":"e"}]}]}}"#;
    let schemes = r#""nosec"},"b":{"scheme":"basic","in":"header"},"c":{"scheme":"combo","oneOf":["b","n"]},
"d":{"scheme":"digest","qop":"auth"},"e":{"scheme":"apikey","in":"uri","name":"k"},"f":{"scheme":"bearer","alg":"ES256"},
"g":{"scheme":"psk","identity":"i"},"h":{"scheme":"oauth2","flow":"code","scopes":["s"]},"i":{"scheme":"auto"},
"j":{"scheme":"x:y"},"k":{"scheme":"combo","allOf":["d","e"]}"#;
    let context = r#""https://www.w3.org/2022/wot/td/v1.1""#;
    let rich = description(id, word(1), more).replace(r#""nosec"}"#, schemes);
    let rich = rich.replace(context, &format!(r#"[{context},"https://c.example",{{"x":"https://x.example"}}]"#));
    for more in [
        r#","created":"2018-11-13T20:20:39.Z""#,
        r#","created":"2018-11-13t20:20:39z""#,
        r#","created":"2018-02-30T20:20:39Z""#,
        r#","links":[{"href":"a","rel":"type"},{"href":"b","rel":"type"}]"#,
        r#","links":[{"href":"a","rel":"tm:extends"}]"#,
        r#","uriVariables":{"s":{"enum":[10,1e1]}}"#,
        r#","@type":"tm:ThingModel""#,
        r#","title":"again""#,
    ] {
        chain.send(OWNER, update(bytes(description(id, word(1), more)))).any();
    }
    chain.send(OWNER, update(bytes(&rich)));
    let document: serde_json::Value = serde_json::from_str(&rich).unwrap();
    for (index, variant) in variants(&document).into_iter().enumerate() {
        chain.send(OWNER, update(bytes(variant.to_string()))).any();
        if index % 64 == 0 {
            chain.block();
        }
    }
}

/// Returns the documents in which one member or element is missing, or one value is unexpected.
pub(super) fn variants(value: &serde_json::Value) -> Vec<serde_json::Value> {
    use serde_json::{Value, json};
    let mut all = Vec::new();
    match value {
        Value::Object(members) => {
            for (name, member) in members {
                let mut others = members.clone();
                others.remove(name);
                all.push(others.into());
                all.extend(variants(member).into_iter().map(|variant| {
                    let mut copy = value.clone();
                    copy[name] = variant;
                    copy
                }));
            }
        }
        Value::Array(elements) => {
            all.push(elements.iter().skip(1).cloned().collect());
            for (index, element) in elements.iter().enumerate() {
                all.extend(variants(element).into_iter().map(|variant| {
                    let mut copy = value.clone();
                    copy[index] = variant;
                    copy
                }));
            }
        }
        Value::String(_) => all.extend([json!("? ?"), json!(0)]),
        _ => all.extend([json!(0), json!(-1), json!("1")]),
    }
    all
}

fn grants(chain: &mut Recorder) {
    let thing = sensor(chain, "urn:example:granted");
    let consumer = OTHER.address();
    let expiry = chain.now + 100;
    let binding = |operations, expiry| grantBindingCall { thing, consumer, operations, expiry };
    let lower_trust = setMinTrustLevelCall { thing, minimum: TrustLevel::None };
    chain.limit(OWNER, "Limit.GrantOperations", 15, |bits| grantCall { operations: bits as u8, ..grant(thing, OTHER) });
    chain.send(OTHER, releaseBindingCall { thing, consumer }).gives("NotBound");
    for outcome in ["OtherVersion", "ok", "OtherVersion"] {
        chain.send(OWNER, grantVersionCall { thing, consumer, operations: 1, expiry, version: 1 }).gives(outcome);
        chain.send(OTHER, grantOfCall { thing, consumer });
        chain.send(OTHER, startVersionCall {});
    }
    chain.send(OWNER, binding(7, expiry)).gives("InvalidBindingGrant");
    chain.send(OWNER, binding(8, chain.now)).gives("InvalidBindingGrant");
    chain.send(OWNER, binding(9, expiry));
    for (operations, expiry, outcome) in [(8, expiry, "Bound"), (9, expiry - 1, "Bound"), (11, expiry, "ok")] {
        chain.send(OWNER, grantCall { thing, consumer, operations, expiry }).gives(outcome);
    }
    chain.send(OTHER, grantOfCall { thing, consumer });
    chain.wait(100);
    for (change, release) in [("Bound", "NotAuthorized"), ("ok", "ok")] {
        chain.send(OTHER, boundUntilCall { thing, consumer });
        chain.send(OWNER, lower_trust.clone()).gives(change);
        chain.send(OWNER, releaseBindingCall { thing, consumer }).gives(release);
        chain.wait(1);
    }
    chain.send(OWNER, binding(8, u64::MAX));
    chain.send(OWNER, retireCall { thing }).gives("Bound");
    chain.send(OWNER, offerTransferCall { thing, to: consumer }).gives("Bound");
    chain.send(OWNER, rotateKeyCall { thing, keyType: KeyType::None, key: Bytes::new() }).gives("Bound");
    chain.send(OTHER, releaseBindingCall { thing, consumer });
}

fn fleets(chain: &mut Recorder, single: B256) {
    let register = |id: &str| registerFleetCall { id: id.into(), model: thing_model(id) };
    let fleet = fleet(chain, "urn:example:{{NAME}}");
    let instances = chain.get(OWNER, enrollment(fleet, &["a", "floor1/Bed & bath"]));
    let thing = instances[1];
    chain.send(OTHER, resolveCall { owner: OWNER.address(), id: "urn:example:a".into() });
    chain.send(OTHER, thingOfCall { thing });
    chain.send(OTHER, instancesOfCall { things: vec![thing, single, fleet] });
    chain.limit(OTHER, "Limit.BatchItems", 256, |count| instancesOfCall { things: vec![thing; count] });
    chain.send(OWNER, enrollment(single, &["a"])).gives("NotFleet");
    chain.send(OWNER, rotateKeyCall { thing: fleet, keyType: KeyType::None, key: Bytes::new() }).gives("IsFleet");
    chain.send(OWNER, assignGatewaysCall { thing, gateways: Vec::new() }).gives("InheritedFromFleet");
    chain.limit(OWNER, "InvalidInstance", 64, |length| enrollment(fleet, &[&filler(length)]));
    chain.limit(OWNER, "Limit.BatchItems", 96, |count| enrollment(fleet, &vec!["same"; count]));
    let punctuation = ('\u{1f}'..='\u{7f}').filter(|character| !character.is_ascii_alphanumeric());
    for value in punctuation.map(|character| format!("a{character}b")).chain(["", "..", "a//b", "é"].map(String::from))
    {
        chain.send(OWNER, enrollment(fleet, &[&value])).any();
    }
    chain.send(OWNER, register("urn:example:plain")).gives("InvalidDescription");
    chain.limit(OWNER, "Limit.FleetVariables", 8, |count| {
        register(&(0..count).fold("urn:many".to_owned(), |id, number| format!("{id}:{{{{V{number}}}}}")))
    });
    chain.send(OWNER, updateCall { thing: fleet, description: thing_model("urn:example:{{NAME}}") });

    let quota = |prefix| setEnrollmentQuotaCall { fleet, quota: 2, prefix };
    chain.send(OWNER, quota("urn:".into()));
    chain.limit(OWNER, "Limit.IdPrefixBytes", 256, |length| quota(filler(length)));
    chain.send(OWNER, quota("urn:example:g".into()));
    chain.send(OTHER, enrollmentQuotaOfCall { fleet });
    chain.send(GATEWAYS[0], enrollment(fleet, &["h", "g1", "g1", "g2", "g3"]));
    chain.send(OWNER, assignGatewaysCall { thing: fleet, gateways: addresses(&GATEWAYS[..2]) });
    chain.send(OWNER, setMinTrustLevelCall { thing: fleet, minimum: TrustLevel::Quorum });
    chain.send(GATEWAYS[0], enrollment(fleet, &["g4"])).gives("QuorumRequired");
    // A binding grant on an instance locks its fleet.
    chain.send(OWNER, grantBindingCall { thing, consumer: OTHER.address(), operations: 8, expiry: chain.now + 1 });
    chain.send(OWNER, retireCall { thing: fleet }).gives("Bound");
    chain.send(OTHER, grantOfCall { thing, consumer: consumer(0).address() });
    chain.wait(2);
    chain.send(OWNER, retireCall { thing });
    chain.send(OWNER, retireCall { thing: fleet });
    chain.send(OTHER, thingOfCall { thing: instances[0] }).gives("UnknownThing");

    // The owner can change a value that is not part of the ID.
    let id = "urn:located:{{N}}";
    let model = bytes(description(id, B256::ZERO, r#","@type":"tm:ThingModel","description":"{{PLACE}}""#));
    let located = chain.get(OWNER, registerFleetCall { id: id.into(), model });
    for place in ["hall", "hall", "yard"] {
        chain.send(OWNER, enrollCall { fleet: located, instances: vec![vec!["1".into(), place.into()]] });
    }
    chain.send(OWNER, enrollment(located, &["1"])).gives("InvalidInstance");
    chain.send(OWNER, updateCall { thing: located, description: thing_model(id) }).gives("InvalidDescription");

    for number in 0..=256 {
        let outcome = if number < 256 { "ok" } else { "Limit.OwnerFleets" };
        chain.send(account(16), register(&format!("urn:{number}:{{{{N}}}}"))).gives(outcome);
        if number % 64 == 0 {
            chain.block();
        }
    }
}

fn transfers(chain: &mut Recorder) {
    let id = "urn:example:sold";
    let to = OTHER.address();
    let thing = sensor(chain, id);
    let accept = |offer| acceptTransferCall { thing, offer, description: registration(id).description };
    chain.send(OWNER, offerTransferCall { thing, to });
    chain.send(OWNER, offerTransferCall { thing, to: Address::ZERO });
    chain.send(OWNER, offerTransferCall { thing, to });
    chain.send(OTHER, transferOfferOfCall { thing });
    chain.send(OTHER, accept(1)).gives("UnknownOffer");
    chain.send(OUTSIDER, accept(3)).gives("UnknownOffer");
    chain.send(OTHER, registration(id));
    chain.send(OTHER, accept(3)).gives("IdInUse");
    chain.send(OTHER, retireCall { thing: thing_name(to, id) });
    chain.send(OTHER, accept(3));
    chain.send(OWNER, registration(id)).gives("IdInUse");
    chain.send(OTHER, resolveCall { owner: to, id: id.into() });
    chain.send(OTHER, grantOfCall { thing, consumer: consumer(0).address() });

    let id = "urn:sold:{{N}}";
    let fleet = fleet(chain, id);
    let instance = chain.get(OWNER, enrollment(fleet, &["1"]))[0];
    chain.send(OWNER, rotateKeyCall { thing: instance, keyType: KeyType::Secp256k1, key: OTHER.public_key() });
    chain.send(OWNER, offerTransferCall { thing: fleet, to });
    chain.send(OWNER, setEnrollmentQuotaCall { fleet, quota: 1, prefix: String::new() });
    chain.send(OTHER, enrollmentQuotaOfCall { fleet });
    chain.send(OWNER, enrollment(fleet, &["2"])).gives("TransferPending");
    chain.send(OWNER, retireCall { thing: instance }).gives("TransferPending");
    chain.send(OTHER, acceptTransferCall { thing: fleet, offer: 1, description: thing_model(id) });
    chain.send(OTHER, thingOfCall { thing: instance });
    chain.send(OTHER, resolveCall { owner: to, id: "urn:sold:1".into() });
}

fn balances(chain: &mut Recorder) {
    let account = OTHER.address();
    let rich = unused_address(1);
    chain.send(OWNER, fundCall { account }).value(uint(1_000));
    chain.send(OTHER, withdrawCall { to: unused_address(2), value: uint(10) });
    chain.limit(OTHER, "Underfunded", 990, |wei| withdrawCall { to: account, value: uint(wei) });
    chain.send(OWNER, fundCall { account: rich }).value(U256::from(u128::MAX));
    chain.send(OWNER, fundCall { account: rich }).value(uint(1)).gives("Limit.Balance");
    chain.send(OTHER, balanceOfCall { account: rich });
}

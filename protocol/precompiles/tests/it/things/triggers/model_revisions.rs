//! Triggers and latest values continue when a model gains a property.
use super::*;

const HUMIDITY: &str = "urn:humidity";
const PRESSURE: &str = "urn:pressure";

fn number(iri: &str, exponent: i8) -> ISemantics::Property {
    let kind = ValueKind::Number;
    let unit = String::new();
    let property = keccak256(iri);
    ISemantics::Property { property, iri: iri.into(), kind, unit, exponent, minimum: I256::MIN, maximum: I256::MAX }
}

impl World {
    fn semantics<C: SolCall>(&mut self, call: &C) -> Result<C::Return, Failure> {
        self.harness.send(OTHER, SEMANTICS_ADDRESS, U256::ZERO, call)
    }

    fn extend(&mut self, base: B256, added: ISemantics::Property) -> B256 {
        self.semantics(&ISemantics::extendModelCall { base, added: vec![added] }).unwrap()
    }

    /// Publishes whole numbers with a mapping of this model, and returns the number of firings.
    fn measure(&mut self, model: B256, values: &[(&str, i64)]) -> usize {
        let rule = |(index, (iri, _)): (usize, &(&str, i64))| format!(r#"{{"property":"{iri}","value":"$[{index}]"}}"#);
        let rules: Vec<_> = values.iter().enumerate().map(rule).collect();
        self.model = model;
        self.mapping = self.define_mapping(&format!(r#"{{"observations":[{}]}}"#, rules.join(",")));
        self.harness.start_block(1);
        let payload = format!("{:?}", values.iter().map(|(_, value)| value).collect::<Vec<_>>());
        self.publish(vec![self.message(self.thing, payload)]);
        self.deliver().len()
    }

    fn latest_in(&mut self, model: B256, iri: &str) -> Option<i64> {
        let call = ISemantics::latestCall { source: self.thing, subject: self.thing, model, property: keccak256(iri) };
        self.semantics(&call).ok().map(|found| found.number.as_i64())
    }
}

#[test]
fn a_trigger_keeps_its_state_across_a_revision() {
    let mut world = World::new();
    let first = world.model;
    world.create(world.on_temperature(TriggerKind::Threshold));
    let second = world.extend(first, number(HUMIDITY, 0));
    let third = world.extend(second, number(PRESSURE, 0));
    assert_eq!(world.measure(first, &[(TEMPERATURE, 20)]), 1);
    assert_eq!(world.measure(second, &[(TEMPERATURE, 21), (HUMIDITY, 40)]), 0, "it is still too warm");
    world.measure(second, &[(TEMPERATURE, 2)]);

    // The control has the same properties, but is a model of its own.
    let ISemantics::modelOfReturn { iri, properties } =
        world.semantics(&ISemantics::modelOfCall { model: third }).unwrap();
    let separate = world.semantics(&ISemantics::defineModelCall { iri, properties }).unwrap();
    assert_eq!(world.measure(separate, &[(TEMPERATURE, 22)]), 0);
    assert_eq!(world.measure(third, &[(TEMPERATURE, 22)]), 1);
}

#[test]
fn all_revisions_share_the_latest_values_of_their_common_properties() {
    let mut world = World::new();
    let first = world.model;
    world.measure(first, &[(TEMPERATURE, 20)]);
    let second = world.extend(first, number(HUMIDITY, 0));
    assert_eq!(world.latest_in(second, TEMPERATURE), Some(2_000));
    assert_eq!(world.latest_in(second, HUMIDITY), None);

    let third = world.extend(second, number(PRESSURE, 0));
    world.measure(third, &[(TEMPERATURE, 21), (HUMIDITY, 40), (PRESSURE, 990)]);
    assert_eq!(world.latest_in(first, TEMPERATURE), Some(2_100));
    assert_eq!(world.latest_in(second, HUMIDITY), Some(40));

    // Neither the old mapping nor somebody else's revision with another scale disturbs the new properties.
    let rival = world.extend(first, number(HUMIDITY, -3));
    world.measure(rival, &[(HUMIDITY, 41)]);
    world.measure(first, &[(TEMPERATURE, 22)]);
    let latest = [TEMPERATURE, HUMIDITY, PRESSURE].map(|iri| world.latest_in(third, iri));
    assert_eq!(latest, [2_200, 40, 990].map(Some));
    assert_eq!(world.latest_in(rival, HUMIDITY), Some(41_000));
}

#[test]
fn a_revision_only_adds_properties_and_leaves_its_base_alone() {
    let mut world = World::new();
    let base = world.model;
    let before = world.semantics(&ISemantics::modelOfCall { model: base }).unwrap();
    let second = world.extend(base, number(HUMIDITY, 0));
    assert_eq!(world.extend(base, number(HUMIDITY, 0)), second);
    assert_eq!(world.semantics(&ISemantics::modelOfCall { model: base }).unwrap().properties, before.properties);
    let earlier = world.semantics(&ISemantics::revisionsOfCall { model: second }).unwrap();
    assert_eq!(earlier, [ISemantics::Revision { model: base, properties: 2 }]);

    // Verifiers of proofs read the document of any model as an IRI and its properties.
    let mapping =
        ISemantics::defineMappingCall { model: second, format: ISemantics::Format::Json, program: PROGRAM.into() };
    let mapping = world.semantics(&mapping).unwrap();
    let documents =
        |frame: &mut pervade_precompiles::Frame<'_>| pervade_precompiles::semantics::mapping_documents(frame, mapping);
    let document = world.harness.as_protocol(SEMANTICS_ADDRESS, documents).unwrap().remove(1);
    assert_eq!(keccak256(&document), second);
    assert_eq!(ISemantics::modelOfCall::abi_decode_returns(&document).unwrap().properties.len(), 3);

    let many = |count: usize| (0..count).map(|index| number(&format!("urn:{index}"), 0)).collect();
    for added in [Vec::new(), vec![number(TEMPERATURE, 0)], many(63)] {
        assert!(world.semantics(&ISemantics::extendModelCall { base, added }).is_err());
    }
    world.semantics(&ISemantics::extendModelCall { base, added: many(62) }).unwrap();
}

#[test]
fn a_trigger_with_a_mapping_takes_only_the_mappings_that_continue_it() {
    let mut world = World::new();
    let first = world.model;
    world.measure(first, &[(TEMPERATURE, 2)]);
    world.create(IThings::Trigger { mappingId: world.mapping, ..world.on_temperature(TriggerKind::Threshold) });
    let second = world.extend(first, number(HUMIDITY, 0));

    // The control takes the temperature from another place in the payload. The second round finds both results stored.
    for _ in 0..2 {
        assert_eq!(world.measure(second, &[(HUMIDITY, 40), (TEMPERATURE, 21)]), 0);
        assert_eq!(world.measure(second, &[(TEMPERATURE, 21), (HUMIDITY, 40)]), 1);
        world.measure(first, &[(TEMPERATURE, 2)]);
    }
}

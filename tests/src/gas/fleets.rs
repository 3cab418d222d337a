//! Fleets, and messages that gateways vouch for.
use super::{
    Case,
    machine::{Loop, Machine},
};
use alloy_primitives::{Address, B256, Bytes, keccak256};
use alloy_sol_types::{SolCall, SolValue};
use pervade_chainspec::params::{BATCH_MESSAGES_MAX, ENROLL_INSTANCES_MAX, THINGS_ADDRESS};
use pervade_contracts::{
    IThings::{self, Voucher},
    fleet::instance_name,
};

/// Calls of `enroll` for a fleet.
const ENROLLMENTS: usize = 16;

/// A fleet whose model is as long as it may be, and full of what looks like the start of a placeholder.
fn registration(number: usize) -> IThings::registerFleetCall {
    let model = format!(
        r#"{{"@context":"https://www.w3.org/2022/wot/td/v1.1","@type":"tm:ThingModel","title":"{}","securityDefinitions":{{"n":{{"scheme":"nosec"}}}},"security":"n"}}"#,
        "{".repeat(16_000)
    );
    IThings::registerFleetCall { id: format!("urn:example:{number}:{{{{N}}}}"), model: model.into_bytes().into() }
}

pub(super) fn cases(machine: &mut Machine) -> eyre::Result<Vec<Case>> {
    let case = |function, input: &str, against| Case::new(function, input, against, THINGS_ADDRESS);
    let registrations = (2..66).map(|number| encoded(&registration(number)));
    let mut cases = vec![case("things.registerFleet", "16 KB of braces", Loop::Fill).calls(4, registrations)];
    let caller = machine.caller;
    let kinds = [("of a fleet", vec![caller]), ("votes", vec![caller, Address::ZERO])];
    for (number, (input, gateways)) in kinds.into_iter().enumerate() {
        let register = registration(number);
        let fleet = keccak256((caller, register.id.clone()).abi_encode_params());
        let assign = IThings::assignGatewaysCall { thing: fleet, gateways };
        let vouch = IThings::setVoucherCall { thing: fleet, least: Voucher::Gateways };
        machine.call(THINGS_ADDRESS, &[encoded(&register), encoded(&assign), encoded(&vouch)], 1)?;
        let values: Vec<_> = (0..ENROLLMENTS * ENROLL_INSTANCES_MAX).map(|device| vec![device.to_string()]).collect();
        let name = |values: &Vec<String>| instance_name(fleet, &register.id.replace("{{N}}", &values[0]));
        let things: Vec<_> = values.iter().map(name).collect();
        let enroll = |some: &[Vec<String>]| encoded(&IThings::enrollCall { fleet, instances: some.to_vec() });
        let message = |thing: &B256| IThings::Message {
            thing: *thing,
            sequence: 1,
            observedAtMs: 1,
            mappingId: B256::ZERO,
            payload: Bytes::new(),
            signature: Bytes::new(),
        };
        // First votes take three slots each.
        let (batch, against) = if number == 0 { (BATCH_MESSAGES_MAX, Loop::Load) } else { (128, Loop::Fill) };
        let input = format!("{batch} {input}");
        let publish =
            |some: &[B256]| encoded(&IThings::publishBatchCall { messages: some.iter().map(message).collect() });
        let look = |some: &[B256]| encoded(&IThings::instancesOfCall { things: some.to_vec() });
        let describe = |thing: &B256| encoded(&IThings::thingOfCall { thing: *thing });
        cases.push(case("things.enroll", "96", Loop::Fill).calls(1, values.chunks(ENROLL_INSTANCES_MAX).map(enroll)));
        cases.push(case("things.publishBatch", &input, against).calls(1, things.chunks(batch).map(publish)));
        if number == 0 {
            cases.push(case("things.instancesOf", "256", Loop::Load).calls(1, things.chunks(batch).map(look)));
            cases.push(
                case("things.thingOf", "instance, 16 KB of braces", Loop::Load)
                    .calls(16, things[..64].iter().map(describe)),
            );
        }
    }
    Ok(cases)
}

fn encoded(call: &impl SolCall) -> Bytes {
    call.abi_encode().into()
}

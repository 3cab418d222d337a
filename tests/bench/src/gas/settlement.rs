//! Benchmark cases for deadlines and holds. The calling contract's code replaces that of the Agreements contract.
use super::{
    GasCase,
    bench_chain::{GasBench, StorageLoop},
    fleets::encoded,
};
use alloy_primitives::{B256, U256};
use pervade_contracts::{
    IPrivateStreams::{eraseCall, registerPrivateCall},
    ISettlement::{coversDevicesCall, defineDeviceListCall, hasPassedCall, setHoldCall, startDeadlineCall},
    Rules,
    addresses::{AGREEMENTS_ADDRESS, THINGS_ADDRESS},
    private::{ListedDevice, device_list_id, device_page_hash, stream_name},
};

const BLINDED_ID: B256 = B256::repeat_byte(0x5e);

pub(super) fn cases(bench: &mut GasBench) -> eyre::Result<Vec<GasCase>> {
    let limits = &Rules::LATEST.limits;
    let stream = stream_name(bench.caller, BLINDED_ID);
    let gateways = vec![bench.caller];
    let registration = registerPrivateCall { blindedId: BLINDED_ID, isFleet: true, definitionHash: stream, gateways };
    bench.call(THINGS_ADDRESS, &[encoded(&registration)], 1)?;
    let list = |until: u64| {
        let page =
            Vec::from_iter((1..=64).map(|number| ListedDevice { tag: B256::with_last_byte(number), from: 0, until }));
        defineDeviceListCall { stream, pages: vec![device_page_hash(&page)], newPages: vec![page] }
    };
    bench.call(THINGS_ADDRESS, &[encoded(&list(0)), encoded(&list(1))], 1)?;
    let [outer, inner] = [0, 1].map(|until| device_list_id(&list(until).pages));
    bench.impersonate(AGREEMENTS_ADDRESS)?;
    let holds = (1..=limits.holds_checked_max).map(U256::from).map(|id| {
        let readers = vec![bench.voter; limits.hold_readers_max];
        encoded(&setHoldCall { id, stream, device: id.into(), fromTime: 0, toTime: 1, readers })
    });
    let deadlines = (100..164).map(|days| encoded(&startDeadlineCall { duration: days * 86_400 }));
    let erasure = encoded(&eraseCall { stream, device: B256::ZERO, firstDay: 9, lastDay: 9 });
    let case = |function, input: &str, against| GasCase::new(function, input, against, THINGS_ADDRESS);
    let own = |function| GasCase { sender: Some(AGREEMENTS_ADDRESS), ..case(function, "", StorageLoop::Fill) };
    Ok(vec![
        own("settlement.startDeadline").calls(16, deadlines),
        own("settlement.setHold").calls(16, holds),
        case("settlement.hasPassed", "", StorageLoop::Load)
            .calls(32, vec![encoded(&hasPassedCall { deadline: 1 }); 128]),
        case("settlement.defineDeviceList", "64 devices", StorageLoop::Fill)
            .calls(1, (2..10).map(|until| encoded(&list(until)))),
        case("settlement.coversDevices", "64 devices", StorageLoop::Load)
            .calls(1, vec![encoded(&coversDevicesCall { stream, outer, inner }); 16]),
        case("settlement.erase", "most checked holds", StorageLoop::Load).calls(8, vec![erasure; 16]),
    ])
}

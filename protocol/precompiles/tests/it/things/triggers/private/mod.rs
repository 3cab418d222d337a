//! Tests of private streams and their triggers.
mod bounds;
mod disputes;
mod erasure;
mod joins;
mod parity;
mod reports;
mod streams;

use super::*;
use pervade_chainspec::{MemberConfig, PervadeConfig};
use pervade_contracts::{
    IPrecompile::{Limit, LimitExceeded, NotAuthorized},
    IPrivateStreams as abi, ISettlement, Rules,
    addresses::AGREEMENTS_ADDRESS,
    private::{self, BatchHeader, Reporting},
};
use pervade_evm_ext::test_utils::forwarder;
use pervade_precompiles::{Frame, PrecompileError, things::private as queries};

/// The member of [`OWNER`].
const CARRIER: u32 = 1;
/// The member of [`OTHER`], which reads the whole stream.
const RETAILER: u32 = 2;
/// The member of [`RIVAL_ACCOUNT`], which reads nothing.
const RIVAL: u32 = 3;
const RIVAL_ACCOUNT: Address = Address::repeat_byte(0xa4);
const TRUCK: B256 = B256::repeat_byte(0x71);
const VAN: B256 = B256::repeat_byte(0x72);
const EXPIRY: u64 = START + 10_000;
const REPORTING: Reporting = Reporting { device: TRUCK, otherDevice: B256::ZERO, reporter: RETAILER };

pub(super) fn harness_with_members() -> Harness {
    let mut chain = PervadeConfig::new(Vec::new(), 200_000_000);
    let members = [("carrier", OWNER), ("retailer", OTHER), ("rival", RIVAL_ACCOUNT)];
    chain.members = members.map(|(name, admin)| MemberConfig::new(name, admin)).to_vec().into();
    let code = forwarder(THINGS_ADDRESS, 0xf1);
    Harness::with_code(chain, &[OWNER, OTHER, RELAYER, RIVAL_ACCOUNT], &[(CONTRACT, &code), (OTHER_CONTRACT, &code)])
}

fn registration(number: u8, is_fleet: bool) -> abi::registerPrivateCall {
    abi::registerPrivateCall {
        blindedId: B256::repeat_byte(number),
        isFleet: is_fleet,
        definitionHash: B256::repeat_byte(0xde),
        gateways: vec![RELAYER],
    }
}

fn exceeded(limit: Limit, maximum: usize) -> LimitExceeded {
    LimitExceeded { limit, maximum: U256::from(maximum) }
}

/// A [`World`] with members and a private fleet that [`RELAYER`] serves.
struct Fleet {
    world: World,
    stream: B256,
}

impl std::ops::Deref for Fleet {
    type Target = World;

    fn deref(&self) -> &World {
        &self.world
    }
}

impl std::ops::DerefMut for Fleet {
    fn deref_mut(&mut self) -> &mut World {
        &mut self.world
    }
}

impl Fleet {
    fn new() -> Self {
        let mut world = World::on(harness_with_members());
        let stream = world.send(OWNER, &registration(1, true));
        let mut fleet = Self { world, stream };
        fleet.set_reader(RETAILER, B256::ZERO, 0, u64::MAX).unwrap();
        fleet
    }

    fn now(&self) -> u64 {
        self.harness.block().1
    }

    fn query<T>(&mut self, read: impl FnOnce(&mut Frame<'_>, B256) -> Result<T, PrecompileError>) -> T {
        let stream = self.stream;
        self.harness.as_protocol(THINGS_ADDRESS, |frame| read(frame, stream)).unwrap()
    }

    fn set_reader(&mut self, member: u32, device: B256, from: u64, to: u64) -> Result<(), Failure> {
        let call = abi::setReaderCall { stream: self.stream, member, device, fromTime: from, toTime: to };
        self.try_send(OWNER, &call).map(drop)
    }

    /// Commits a batch with one message from a Unix second.
    fn commit_at(&mut self, time: u64) -> BatchHeader {
        let stream = self.stream;
        let time_ms = time * 1_000;
        let sequence = self.send(OTHER, &abi::sequenceOfCall { stream, gateway: RELAYER }) + 1;
        let call = abi::commitCall { stream, sequence, root: VAN, count: 1, firstMs: time_ms, lastMs: time_ms };
        let batch = self.send(RELAYER, &call);
        self.send(OTHER, &abi::batchOfCall { stream, batch })
    }

    fn commit(&mut self) -> BatchHeader {
        self.commit_at(self.now())
    }

    /// Holds the readings of [`TRUCK`] as an agreement does. An empty span releases them.
    fn hold(&mut self, from: u64, to: u64) {
        let stream = self.stream;
        let readers = vec![OTHER];
        let call =
            ISettlement::setHoldCall { id: U256::ONE, stream, device: TRUCK, fromTime: from, toTime: to, readers };
        self.harness.call_free(AGREEMENTS_ADDRESS, THINGS_ADDRESS, &call);
    }

    /// Returns a trigger from [`EPOCH`] with a limit of 8 degrees and a hysteresis of 1.
    fn threshold(&self) -> Trigger {
        let public = self.on_temperature(TriggerKind::Threshold);
        Trigger { thing: self.stream, mappingId: self.mapping, startTime: EPOCH, ..public }
    }

    /// Returns a trigger that fires after 100 seconds of silence from [`START`].
    fn silence(&self) -> Trigger {
        Trigger { thing: self.stream, startTime: START, duration: 100, ..self.on_thing(TriggerKind::Silence) }
    }

    /// Lets [`CONTRACT`] watch the stream, and creates a private trigger.
    fn open(&mut self, trigger: Trigger, reporting: Reporting) -> U256 {
        self.grant(trigger.thing, CONTRACT, 0b1000);
        self.send(CONTRACT, &abi::createPrivateTriggerCall { trigger, reporting })
    }
}

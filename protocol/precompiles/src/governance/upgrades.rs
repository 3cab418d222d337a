//! Protocol upgrades: the validators' announcements, the scheduled upgrade, and the versions that have been activated.
//!
//! ```text
//! ScheduleUpgrade passes --> scheduled --> a block starts at or after its time, --> the next block has the new version
//!                                |         and enough validators are ready
//!                                '--> CancelUpgrade, or another ScheduleUpgrade, replaces it
//!
//! slot 18  uint16 the newest version that a vote has activated, minus 1; 0 if there is none
//! slot 19  mapping(uint16 version => bits 0-63 its first block, 64-127 the time of the block before that)
//! slot 20  the scheduled upgrade: bits 0-15 version (0 for none), 16-79 time, 80-87 readiness
//! slot 21  mapping(address validator => uint16 announced version), 0 if it never announced one
//! ```
//!
//! Nothing here depends on the versions that this build supports. Later versions must keep this layout, because an
//! outdated node reads it to learn that it must stop.
use super::{
    ACTIVATIONS, ANNOUNCED_VERSIONS,
    IGovernance::{self, ProposalFault, Readiness},
    SCHEDULED_UPGRADE, VOTED_VERSION, Validation,
    actions::check_notice,
    invalid,
    validators::set_at,
};
use crate::{Frame, PrecompileError, slots::Field};
use alloy_primitives::{Address, U256};
use pervade_chainspec::{Announcement, ProtocolVersion, params::GOVERNANCE_ADDRESS};

const FIRST_BLOCK: Field = Field::new(0, 64);
const ACTIVATED_AT: Field = Field::new(64, 64);
const VERSION: Field = Field::new(0, 16);
const TIME: Field = Field::new(16, 64);
const READINESS: Field = Field::new(80, 8);

type Result<T> = std::result::Result<T, PrecompileError>;

/// An upgrade that a proposal schedules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Upgrade {
    /// The version to activate. This build may not support it.
    pub version: ProtocolVersion,
    /// The earliest time of the activation, in Unix seconds.
    pub time: u64,
    /// The validators that must have announced the version.
    pub readiness: Readiness,
}

/// The start of a protocol version. Both numbers are 0 for the version with which the chain starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ActiveVersion {
    /// The version.
    pub version: ProtocolVersion,
    /// The first block with this version.
    pub first_block: u64,
    /// The timestamp of the block that activated it, in Unix seconds.
    pub time: u64,
}

/// The voting power that has announced support for a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadyPower {
    /// The power of the validators that support the version.
    pub ready: u64,
    /// The power of all validators.
    pub total: u64,
}

impl ReadyPower {
    fn satisfies(&self, readiness: Readiness) -> bool {
        match readiness {
            Readiness::TwoThirds => self.ready.saturating_mul(3) > self.total.saturating_mul(2),
            Readiness::AllValidators | Readiness::__Invalid => self.ready == self.total,
        }
    }
}

impl Upgrade {
    /// Validates that the upgrade could be scheduled now.
    pub(super) fn check(&self, frame: &mut Frame<'_>) -> Result<Validation> {
        let newest = newest_version(frame)?;
        if newest.checked_add(1) != Some(self.version.get()) {
            let diagnostic = format!("the chain has version {newest}");
            return Ok(Err(invalid(ProposalFault::NotNextVersion).with_diagnostic(diagnostic)));
        }
        // Tests cannot wait for the notice period.
        Ok(if frame.call().chain.test_version { Ok(()) } else { check_notice(frame, self.time) })
    }

    /// Schedules the upgrade, replacing an earlier one that has not been activated.
    pub(super) fn schedule(&self, frame: &mut Frame<'_>) -> Result<()> {
        let word = TIME.set_u64(VERSION.set_u64(U256::ZERO, self.version.get().into()), self.time);
        frame.store(GOVERNANCE_ADDRESS, SCHEDULED_UPGRADE, READINESS.set_u64(word, u64::from(self.readiness as u8)))
    }
}

/// Validates that there is an upgrade to cancel.
pub(super) fn check_cancellation(frame: &mut Frame<'_>) -> Result<Validation> {
    Ok(scheduled_upgrade(frame)?.map(|_| ()).ok_or_else(|| invalid(ProposalFault::NoUpgradeScheduled)))
}

/// Removes the scheduled upgrade.
pub(super) fn unschedule(frame: &mut Frame<'_>) -> Result<()> {
    frame.store(GOVERNANCE_ADDRESS, SCHEDULED_UPGRADE, U256::ZERO)
}

/// Returns the upgrade that has passed its vote but has not been activated.
pub fn scheduled_upgrade(frame: &mut Frame<'_>) -> Result<Option<Upgrade>> {
    let word = frame.load(GOVERNANCE_ADDRESS, SCHEDULED_UPGRADE)?;
    Ok((!word.is_zero()).then(|| Upgrade {
        version: ProtocolVersion::new(VERSION.get(word).saturating_to()),
        time: TIME.get_u64(word),
        readiness: Readiness::try_from(READINESS.get(word).byte(0)).unwrap_or(Readiness::AllValidators),
    }))
}

/// Returns the newest activated version, even if it only applies from the next block.
fn newest_version(frame: &mut Frame<'_>) -> Result<u16> {
    let voted = frame.load(GOVERNANCE_ADDRESS, VOTED_VERSION)?.saturating_to::<u16>().saturating_add(1);
    Ok(voted.max(frame.call().chain.protocol_version.get()))
}

/// Returns the protocol version of block `number`. The state must be that after its parent, or a later one.
pub fn version_at(frame: &mut Frame<'_>, number: u64) -> Result<ActiveVersion> {
    let initial = frame.call().chain.protocol_version;
    for version in (initial.next().get()..=newest_version(frame)?).rev() {
        let slot = frame.mapping_of(ACTIVATIONS, U256::from(version))?;
        let word = frame.load(GOVERNANCE_ADDRESS, slot)?;
        let first_block = FIRST_BLOCK.get_u64(word);
        let time = ACTIVATED_AT.get_u64(word);
        if first_block <= number {
            return Ok(ActiveVersion { version: ProtocolVersion::new(version), first_block, time });
        }
    }
    Ok(ActiveVersion { version: initial, first_block: 0, time: 0 })
}

/// Returns the highest version that a validator has last announced. Every node supports the chain's first version.
pub fn announced_version(frame: &mut Frame<'_>, account: Address) -> Result<ProtocolVersion> {
    let slot = frame.mapping_of_account(ANNOUNCED_VERSIONS, account)?;
    Ok(match frame.load(GOVERNANCE_ADDRESS, slot)?.saturating_to::<u16>() {
        0 => frame.call().chain.protocol_version,
        announced => ProtocolVersion::new(announced),
    })
}

/// Counts the validators of block `number` that support `version`.
pub fn ready_power(frame: &mut Frame<'_>, version: ProtocolVersion, number: u64) -> Result<ReadyPower> {
    let mut power = ReadyPower { ready: 0, total: 0 };
    for validator in set_at(frame, number)? {
        power.total = power.total.saturating_add(validator.power);
        if announced_version(frame, validator.account)? >= version {
            power.ready = power.ready.saturating_add(validator.power);
        }
    }
    Ok(power)
}

/// Records the header's announcement, and then activates the scheduled upgrade for the next block if it is due. This
/// runs before the block's transactions.
pub fn advance_upgrades(frame: &mut Frame<'_>, announcement: Option<Announcement>) -> Result<()> {
    let number = frame.call().block_number;
    let now = frame.call().block_timestamp;
    if let Some(announcement) = announcement
        && let Some(validator) = set_at(frame, number)?.get(announcement.index())
    {
        let slot = frame.mapping_of_account(ANNOUNCED_VERSIONS, validator.account)?;
        frame.store(GOVERNANCE_ADDRESS, slot, U256::from(announcement.version.get()))?;
    }
    let Some(upgrade) = scheduled_upgrade(frame)?.filter(|upgrade| upgrade.time <= now) else { return Ok(()) };
    let first_block = number.saturating_add(1);
    if !ready_power(frame, upgrade.version, first_block)?.satisfies(upgrade.readiness) {
        return Ok(());
    }
    let slot = frame.mapping_of(ACTIVATIONS, U256::from(upgrade.version.get()))?;
    frame.store(GOVERNANCE_ADDRESS, slot, ACTIVATED_AT.set_u64(FIRST_BLOCK.set_u64(U256::ZERO, first_block), now))?;
    frame.store(GOVERNANCE_ADDRESS, VOTED_VERSION, U256::from(upgrade.version.get().saturating_sub(1)))?;
    unschedule(frame)
}

pub(super) fn protocol_version(
    frame: &mut Frame<'_>,
    _: IGovernance::protocolVersionCall,
) -> Result<IGovernance::protocolVersionReturn> {
    let ActiveVersion { version, first_block, time } = version_at(frame, frame.call().block_number)?;
    Ok(IGovernance::protocolVersionReturn { version: version.get(), firstBlock: first_block, time })
}

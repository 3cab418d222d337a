//! The changes that proposals make. A change is validated when it is proposed and again when it is enacted.
use super::{
    FORKS, GATEWAY_LIST, GATEWAYS,
    IGovernance::{Action, ProposalFault, Readiness},
    PERMISSIONS, Validation, invalid,
    members::{self, Admission},
    parameters::{self, Parameter},
    timeline,
    upgrades::{self, Upgrade},
    validators,
};
use crate::{
    Frame, PrecompileError,
    slots::{address_word, offset},
};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolType, abi::AbiDecoderConfig, sol_data};
use pervade_chainspec::{
    Activation, ProtocolVersion,
    params::{
        CONTRACT_DATABASE_ADDRESS, ENACTMENT_DELAY_BLOCKS, GOVERNANCE_ADDRESS, PERMISSIONS_ALL, PRECOMPILE_ADDRESSES,
        SEMANTICS_ADDRESS, SYSTEM_ACCOUNT, THINGS_ADDRESS,
    },
};

/// The forks that a proposal can schedule. Each activates a precompile that the genesis file left inactive.
const FORK_NAMES: [(&str, Address); 3] =
    [("things", THINGS_ADDRESS), ("contractDatabase", CONTRACT_DATABASE_ADDRESS), ("semantics", SEMANTICS_ADDRESS)];

/// The decoded action of a proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    Validator { account: Address, public_key: Bytes, power: u64 },
    Gateway { account: Address, enabled: bool },
    Parameter { name: B256, value: U256 },
    Permission { account: Address, permissions: u8 },
    Fork { name: String, time: u64 },
    Admission(Admission),
    Expulsion { name: String },
    Upgrade(Upgrade),
    UpgradeCancellation,
}

/// The result of an attempt to enact a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Enactment {
    /// The change takes effect in the block with this number.
    Enacted(u64),
    /// The change must wait, because too much voting power already changes in this block.
    MustWait,
    /// The change was valid when it was proposed, but is no longer.
    Obsolete,
}

impl Change {
    /// Decodes the ABI-encoded arguments of an action.
    pub(super) fn decode(action: Action, arguments: &[u8]) -> Validation<Self> {
        type AccountKeyPower = (sol_data::Address, sol_data::Bytes, sol_data::Uint<64>);
        Ok(match action {
            Action::SetValidator => {
                let (account, public_key, power) = read::<AccountKeyPower>(arguments)?;
                Self::Validator { account, public_key, power }
            }
            Action::SetGateway => {
                let (account, enabled) = read::<(sol_data::Address, sol_data::Bool)>(arguments)?;
                Self::Gateway { account, enabled }
            }
            Action::SetParameter => {
                let (name, value) = read::<(sol_data::FixedBytes<32>, sol_data::Uint<256>)>(arguments)?;
                Self::Parameter { name, value }
            }
            Action::SetPermission => {
                let (account, permissions) = read::<(sol_data::Address, sol_data::Uint<8>)>(arguments)?;
                Self::Permission { account, permissions }
            }
            Action::ScheduleFork => {
                let (name, time) = read::<(sol_data::String, sol_data::Uint<64>)>(arguments)?;
                Self::Fork { name, time }
            }
            Action::AdmitMember => {
                type Nodes = sol_data::Array<sol_data::FixedBytes<32>>;
                let (name, admin, permissions, nodes) =
                    read::<(sol_data::String, sol_data::Address, sol_data::Uint<8>, Nodes)>(arguments)?;
                Self::Admission(Admission { name, admin, permissions, nodes })
            }
            Action::ExpelMember => Self::Expulsion { name: read::<(sol_data::String,)>(arguments)?.0 },
            Action::ScheduleUpgrade => {
                let (version, time, readiness) =
                    read::<(sol_data::Uint<16>, sol_data::Uint<64>, Readiness)>(arguments)?;
                if readiness == Readiness::__Invalid {
                    return Err(invalid(ProposalFault::MalformedArguments));
                }
                Self::Upgrade(Upgrade { version: ProtocolVersion::new(version), time, readiness })
            }
            Action::CancelUpgrade if arguments.is_empty() => Self::UpgradeCancellation,
            Action::CancelUpgrade | Action::__Invalid => return Err(invalid(ProposalFault::MalformedArguments)),
        })
    }

    /// Validates that the change could be enacted now if it were the only change in its block.
    pub(super) fn check(&self, frame: &mut Frame<'_>) -> Result<Validation, PrecompileError> {
        Ok(match self {
            Self::Validator { account, public_key, power } => {
                let (_, set) = validators::latest(frame)?;
                match validators::changed(frame, &set, *account, public_key, *power)? {
                    Ok(after) if validators::may_follow(frame, &set, &after) => Ok(()),
                    Ok(_) => Err(invalid(ProposalFault::PowerChangeTooLarge)),
                    Err(reason) => Err(reason),
                }
            }
            Self::Gateway { account, enabled } => check_gateway(frame, *account, *enabled)?,
            Self::Parameter { name, value } => match Parameter::named(*name) {
                Some(parameter) => parameters::check(frame, parameter, *value)?.map(|_| ()),
                None => Err(invalid(ProposalFault::UnknownParameter)),
            },
            Self::Permission { account, permissions } => check_permission(*account, *permissions),
            Self::Fork { name, time } => check_fork(frame, name, *time)?,
            Self::Admission(admission) => admission.check(frame)?,
            Self::Expulsion { name } => members::check_expulsion(frame, name)?,
            Self::Upgrade(upgrade) => upgrade.check(frame)?,
            Self::UpgradeCancellation => upgrades::check_cancellation(frame)?,
        })
    }

    /// Tries to enact the change in the current block.
    pub(super) fn enact(&self, frame: &mut Frame<'_>) -> Result<Enactment, PrecompileError> {
        if self.check(frame)?.is_err() {
            return Ok(Enactment::Obsolete);
        }
        let number = frame.call().block_number;
        let from_block = number.saturating_add(ENACTMENT_DELAY_BLOCKS);
        match self {
            Self::Validator { account, public_key, power } => {
                let before = validators::set_at(frame, from_block.saturating_sub(1))?;
                let (_, set) = validators::latest(frame)?;
                let Ok(after) = validators::changed(frame, &set, *account, public_key, *power)? else {
                    return Ok(Enactment::Obsolete);
                };
                if !validators::may_follow(frame, &before, &after) {
                    return Ok(Enactment::MustWait);
                }
                validators::store(frame, from_block, &after)?;
            }
            Self::Gateway { account, enabled } => set_gateway(frame, *account, *enabled, from_block)?,
            Self::Parameter { name, value } => {
                if let Some(parameter) = Parameter::named(*name) {
                    parameters::set(frame, parameter, value.saturating_to(), from_block)?;
                }
            }
            Self::Permission { account, permissions } => {
                let slot = frame.mapping_of_account(PERMISSIONS, *account)?;
                timeline::set(frame, slot, from_block, U256::from(*permissions))?;
            }
            Self::Fork { name, time } => {
                let slot = frame.mapping(FORKS, keccak256(name))?;
                timeline::set(frame, slot, from_block, U256::from(*time))?;
            }
            Self::Admission(admission) => admission.enact(frame, from_block)?,
            Self::Expulsion { name } => members::expel(frame, name, from_block)?,
            Self::Upgrade(upgrade) => upgrade.schedule(frame)?,
            Self::UpgradeCancellation => upgrades::unschedule(frame)?,
        }
        Ok(Enactment::Enacted(from_block))
    }
}

fn read<T: SolType>(arguments: &[u8]) -> Validation<T::RustType>
where
    for<'a> T::Token<'a>: alloy_sol_types::abi::TokenSeq<'a>,
{
    let config = AbiDecoderConfig::new().strict(true);
    T::abi_decode_params_with_config(arguments, config)
        .map_err(|error| invalid(ProposalFault::MalformedArguments).with_diagnostic(error))
}

fn check_account(account: Address) -> Validation {
    if account == Address::ZERO || account == SYSTEM_ACCOUNT || PRECOMPILE_ADDRESSES.contains(&account) {
        return Err(invalid(ProposalFault::ReservedAccount).with_diagnostic(account));
    }
    Ok(())
}

pub(super) fn check_permission(account: Address, permissions: u8) -> Validation {
    if permissions & !PERMISSIONS_ALL != 0 {
        return Err(invalid(ProposalFault::UnknownPermission));
    }
    check_account(account)
}

fn check_fork(frame: &mut Frame<'_>, name: &str, time: u64) -> Result<Validation, PrecompileError> {
    let Some((_, address)) = FORK_NAMES.iter().find(|(known, _)| *known == name) else {
        return Ok(Err(invalid(ProposalFault::UnknownFork)));
    };
    let activations = &frame.call().chain.precompiles;
    let stated = match *address {
        THINGS_ADDRESS => activations.things,
        CONTRACT_DATABASE_ADDRESS => activations.contract_database,
        _ => activations.semantics,
    };
    if stated != Activation::Never {
        return Ok(Err(invalid(ProposalFault::ForkInGenesis)));
    }
    let now = frame.call().block_timestamp;
    if fork_time(frame, *address, frame.call().block_number)?.is_some_and(|activation| activation <= now) {
        return Ok(Err(invalid(ProposalFault::ForkActive)));
    }
    Ok(check_notice(frame, time))
}

/// Validates that operators have enough time to prepare for an activation at `time`.
pub(super) fn check_notice(frame: &Frame<'_>, time: u64) -> Validation {
    let earliest = frame.call().block_timestamp.saturating_add(frame.rules().limits.fork_notice_seconds_min);
    if time < earliest {
        let diagnostic = format!(
            "the notice period is {} seconds, so the earliest time is {earliest}",
            frame.rules().limits.fork_notice_seconds_min
        );
        return Err(invalid(ProposalFault::ForkTooSoon).with_diagnostic(diagnostic));
    }
    Ok(())
}

fn gateway_count(frame: &mut Frame<'_>) -> Result<u64, PrecompileError> {
    Ok(frame.load(GOVERNANCE_ADDRESS, GATEWAY_LIST)?.saturating_to())
}

fn gateway_list(frame: &mut Frame<'_>) -> Result<Vec<Address>, PrecompileError> {
    let count = gateway_count(frame)?;
    let first = frame.elements(GATEWAY_LIST)?;
    let mut list = Vec::new();
    for index in 0..count {
        let word = frame.load(GOVERNANCE_ADDRESS, offset(first, index))?;
        list.push(Address::from_word(B256::from(word)));
    }
    Ok(list)
}

fn is_gateway_at(frame: &mut Frame<'_>, account: Address, number: u64) -> Result<bool, PrecompileError> {
    let slot = frame.mapping_of_account(GATEWAYS, account)?;
    Ok(timeline::at(frame, slot, number)?.is_some_and(|enabled| !enabled.is_zero()))
}

/// Returns the chain's gateways in a block, in the order in which they were added.
pub fn gateways_at(frame: &mut Frame<'_>, number: u64) -> Result<Vec<Address>, PrecompileError> {
    let mut gateways = Vec::new();
    for account in voted_gateways_at(frame, number)? {
        if !super::is_expelled_gateway(frame, account, number)? {
            gateways.push(account);
        }
    }
    Ok(gateways)
}

/// Like [`gateways_at`], but with those of expelled members, which return if the member is reinstated.
fn voted_gateways_at(frame: &mut Frame<'_>, number: u64) -> Result<Vec<Address>, PrecompileError> {
    let mut gateways = Vec::new();
    for account in gateway_list(frame)? {
        if is_gateway_at(frame, account, number)? {
            gateways.push(account);
        }
    }
    Ok(gateways)
}

fn check_gateway(frame: &mut Frame<'_>, account: Address, enabled: bool) -> Result<Validation, PrecompileError> {
    if let Err(reason) = check_account(account) {
        return Ok(Err(reason));
    }
    // Include the changes that are enacted but not yet in effect.
    let gateways = voted_gateways_at(frame, u64::MAX)?;
    Ok(match (enabled, gateways.contains(&account)) {
        (true, true) => Err(invalid(ProposalFault::AlreadyGateway).with_diagnostic(account)),
        (false, false) => Err(invalid(ProposalFault::NotGateway).with_diagnostic(account)),
        (true, false) if gateways.len() >= frame.rules().limits.gateways_max => {
            Err(invalid(ProposalFault::TooManyGateways)
                .with_diagnostic(format!("the chain has {} gateways", frame.rules().limits.gateways_max)))
        }
        _ => Ok(()),
    })
}

fn set_gateway(frame: &mut Frame<'_>, account: Address, enabled: bool, from_block: u64) -> Result<(), PrecompileError> {
    let slot = frame.mapping_of_account(GATEWAYS, account)?;
    if timeline::latest(frame, slot)?.is_none() {
        let index = free_index(frame)?;
        let first = frame.elements(GATEWAY_LIST)?;
        frame.store(GOVERNANCE_ADDRESS, offset(first, index), address_word(account))?;
        let count = gateway_count(frame)?.max(index.saturating_add(1));
        frame.store(GOVERNANCE_ADDRESS, GATEWAY_LIST, U256::from(count))?;
    }
    timeline::set(frame, slot, from_block, U256::from(enabled))
}

/// Returns the list index for a new gateway. It is the end of the list or, if the list is full, the index of a removed
/// gateway.
fn free_index(frame: &mut Frame<'_>) -> Result<u64, PrecompileError> {
    let list = gateway_list(frame)?;
    let number = frame.call().block_number;
    if list.len() >= frame.rules().limits.gateways_max {
        for (index, account) in (0u64..).zip(list.iter()) {
            if !is_gateway_at(frame, *account, number)? && !is_gateway_at(frame, *account, u64::MAX)? {
                let slot = frame.mapping_of_account(GATEWAYS, *account)?;
                // Reset the timeline, so that the account gets a new index if it is added again.
                frame.store(GOVERNANCE_ADDRESS, slot, U256::ZERO)?;
                return Ok(index);
            }
        }
    }
    Ok(u64::try_from(list.len()).unwrap_or(u64::MAX))
}

/// Returns the Unix time at which a proposal activates a precompile, or `None` if no proposal has scheduled it.
pub fn fork_time(frame: &mut Frame<'_>, address: Address, number: u64) -> Result<Option<u64>, PrecompileError> {
    let Some((name, _)) = FORK_NAMES.iter().find(|(_, known)| *known == address) else { return Ok(None) };
    let slot = frame.mapping(FORKS, keccak256(name))?;
    Ok(timeline::at(frame, slot, number)?.map(|time| time.saturating_to()))
}

//! The `config.pervade` section of a genesis file.
use crate::{GenesisMembers, ProtocolVersion, Rules, params};
use alloy_primitives::Address;
use pervade_light::ValidatorConfig;
use serde::{Serialize, Serializer};

/// The Pervade-specific settings of a chain. They serialize to camel-case JSON, and [`crate::ChainSpec`] parses and
/// validates them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PervadeConfig {
    /// The initial validator set, with 1 to [`params::VALIDATORS_MAX`] members.
    pub validators: Vec<ValidatorConfig>,
    /// The initial members.
    #[serde(skip_serializing_if = "GenesisMembers::is_empty")]
    pub members: GenesisMembers,
    /// The minimum interval between blocks that contain transactions, in milliseconds. With zero, a block is proposed
    /// as soon as a transaction arrives.
    pub block_period_ms: u64,
    /// The maximum interval between blocks, in milliseconds. Zero disables empty blocks.
    pub empty_block_period_ms: u64,
    /// The gas limit of every block. It must equal the genesis header's gas limit, which is also the default.
    pub gas_limit: u64,
    /// The maximum gas limit of a transaction.
    pub transaction_gas_limit: u64,
    /// The rule that determines the base fee.
    pub base_fee: BaseFeeRule,
    /// The share of the gas limit available to system transactions, in percent.
    pub system_gas_share_percent: u64,
    /// Whether accounts need permissions to transact.
    pub permissions: PermissionRule,
    /// The activation point of each precompile. Calls to an inactive precompile revert.
    pub precompiles: PrecompileActivations,
    /// The rule that determines the fee recipient of a block.
    pub beneficiary: BeneficiaryRule,
    /// The protocol version with which the chain starts. A genesis file must name it.
    #[serde(serialize_with = "version_number")]
    pub protocol_version: ProtocolVersion,
    /// Whether the chain exists to test upgrades. Only then do nodes support [`crate::ProtocolVersion::TEST`]. Such a
    /// chain needs no notice period for upgrades and may start without Osaka.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub test_version: bool,
    /// Whether deadlines keep running during a halt, so that a test on a development chain can skip time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignores_halts: bool,
}

fn version_number<S: Serializer>(version: &ProtocolVersion, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u16(version.get())
}

/// The rule that determines the base fee of each block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", tag = "kind")]
pub enum BaseFeeRule {
    /// The fee follows EIP-1559 but never falls below `minimum`.
    Dynamic {
        /// The minimum base fee, in wei per gas.
        minimum: u64,
    },
    /// The fee is always `value`.
    Fixed {
        /// The base fee, in wei per gas.
        value: u64,
    },
    /// The fee is always zero and no priority fees are charged, so senders need no balance.
    Zero,
}

/// Whether accounts need permissions from the Governance precompile to transact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PermissionRule {
    /// Every account may transact.
    #[default]
    Off,
    /// Governance decides which accounts may transact.
    On,
}

/// The activation point of each precompile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PrecompileActivations {
    /// The Things precompile, at [`params::THINGS_ADDRESS`].
    #[serde(skip_serializing_if = "Activation::is_never")]
    pub things: Activation,
    /// The Contract Database precompile, at [`params::CONTRACT_DATABASE_ADDRESS`].
    #[serde(skip_serializing_if = "Activation::is_never")]
    pub contract_database: Activation,
    /// The Semantics precompile, at [`params::SEMANTICS_ADDRESS`].
    #[serde(skip_serializing_if = "Activation::is_never")]
    pub semantics: Activation,
    /// The Governance precompile, at [`params::GOVERNANCE_ADDRESS`].
    #[serde(skip_serializing_if = "Activation::is_never")]
    pub governance: Activation,
}

impl PrecompileActivations {
    /// Activates all precompiles at genesis.
    pub const fn all_from_genesis() -> Self {
        let first = Activation::Block(0);
        Self { things: first, contract_database: first, semantics: first, governance: first }
    }
}

/// The point at which a feature becomes active.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Activation {
    /// Active from this block number.
    Block(u64),
    /// Active from the first block at or after this timestamp, in Unix seconds.
    Time(u64),
    /// Never active on this chain.
    #[default]
    Never,
}

/// The rule that determines the fee recipient of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase", tag = "kind")]
pub enum BeneficiaryRule {
    /// Fees go to the account of the validator that proposed the block.
    #[default]
    Proposer,
    /// Fees go to one fixed account.
    Fixed {
        /// The fee recipient.
        address: Address,
    },
}

impl PervadeConfig {
    /// Creates the default configuration with the given validators and gas limit.
    pub fn new(validators: Vec<ValidatorConfig>, gas_limit: u64) -> Self {
        Self {
            validators,
            members: GenesisMembers::default(),
            block_period_ms: params::BLOCK_PERIOD_MS_DEFAULT,
            empty_block_period_ms: params::EMPTY_BLOCK_PERIOD_MS_DEFAULT,
            gas_limit,
            transaction_gas_limit: params::TRANSACTION_GAS_MAX,
            base_fee: BaseFeeRule::default(),
            system_gas_share_percent: params::SYSTEM_GAS_SHARE_PERCENT_DEFAULT,
            permissions: PermissionRule::default(),
            precompiles: PrecompileActivations::default(),
            beneficiary: BeneficiaryRule::default(),
            protocol_version: ProtocolVersion::LATEST,
            test_version: false,
            ignores_halts: false,
        }
    }

    /// Returns the rules with which the chain starts.
    pub fn initial_rules(&self) -> &'static Rules {
        // Validation rejects a version that this build does not know.
        Rules::for_version(self.protocol_version).unwrap_or(Rules::LATEST)
    }

    /// Returns whether gas is free, regardless of the price that transactions offer.
    pub fn has_free_gas(&self) -> bool {
        self.base_fee == BaseFeeRule::Zero
    }

    /// Returns the gas available to a block's system transactions while calls are scheduled.
    pub fn system_gas(&self, rules: &Rules) -> u64 {
        // Dividing first avoids overflow. The resulting rounding is part of the protocol.
        (self.gas_limit / 100).saturating_mul(self.system_gas_share_percent).max(rules.limits.system_gas_min)
    }

    /// Returns whether the block is an open block, in which user transactions may use the whole gas limit even if calls
    /// are scheduled. Open blocks guarantee that the largest transaction can be included.
    pub fn is_open_block(&self, number: u64, rules: &Rules) -> bool {
        let left = self.gas_limit.saturating_sub(self.system_gas(rules));
        self.transaction_gas_limit > left && number.is_multiple_of(rules.limits.open_block_interval)
    }

    /// Serializes the section to JSON.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        // Serializing plain structs and strings cannot fail. A `Null` fallback would be read as a missing section and
        // fail genesis validation.
        serde_json::to_value(self).unwrap_or_default()
    }

    /// Returns whether the precompile at `address` is active in a block. Returns `false` for any other address.
    pub fn precompile_active(&self, address: Address, number: u64, timestamp: u64) -> bool {
        let activation = match address {
            params::THINGS_ADDRESS => self.precompiles.things,
            params::CONTRACT_DATABASE_ADDRESS => self.precompiles.contract_database,
            params::SEMANTICS_ADDRESS => self.precompiles.semantics,
            params::GOVERNANCE_ADDRESS => self.precompiles.governance,
            _ => return false,
        };
        activation.is_active(number, timestamp)
    }
}

impl BaseFeeRule {
    /// The rule of the networks that Pervade generates. Devices do not send less when the price rises, so a fee that
    /// follows demand would grow without bound under a sustained load.
    pub const GENERATED: Self = Self::Fixed { value: params::BASE_FEE_MINIMUM_DEFAULT };

    /// Returns the base fee of the genesis block if the file does not specify one.
    pub fn initial(&self) -> u64 {
        match *self {
            Self::Dynamic { minimum } => minimum.max(params::INITIAL_BASE_FEE),
            Self::Fixed { value } => value,
            Self::Zero => 0,
        }
    }
}

impl Default for BaseFeeRule {
    fn default() -> Self {
        Self::Dynamic { minimum: params::BASE_FEE_MINIMUM_DEFAULT }
    }
}

impl Activation {
    /// Returns whether the feature is active at this block number and timestamp.
    pub fn is_active(&self, number: u64, timestamp: u64) -> bool {
        match *self {
            Self::Block(first) => number >= first,
            Self::Time(first) => timestamp >= first,
            Self::Never => false,
        }
    }

    fn is_never(&self) -> bool {
        *self == Self::Never
    }
}

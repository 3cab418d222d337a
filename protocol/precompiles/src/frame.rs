//! [`Frame`]: the execution context of one precompile call.
use super::{PrecompileError, PrecompileHost};
use alloy_primitives::{Address, B256, Bytes, U256};
use alloy_sol_types::{SolCall, SolEvent, abi::AbiDecoderConfig};
use pervade_chainspec::PervadeConfig;
use pervade_contracts::{IPrecompile, Rules, SigningDomain};

/// The arguments of a precompile call and the block in which it executes.
#[derive(Debug, Clone, Copy)]
pub struct PrecompileCall<'a> {
    /// The chain's configuration.
    pub chain: &'a PervadeConfig,
    /// The rules of the block's protocol version.
    pub rules: &'static Rules,
    /// The domain of the signatures that devices and gateways make for this chain.
    pub domain: SigningDomain,
    /// The address of the precompile.
    pub address: Address,
    /// `msg.sender`.
    pub caller: Address,
    /// `tx.origin`.
    pub origin: Address,
    /// `msg.value` in wei.
    pub value: U256,
    /// The calldata.
    pub input: &'a [u8],
    /// Whether the call is static and therefore must not write.
    pub is_static: bool,
    /// Whether the precompile is the callee. This is false for DELEGATECALL and CALLCODE.
    pub is_direct: bool,
    /// The block number.
    pub block_number: u64,
    /// The hash of the block whose final state a query or `eth_call` reads. It is `None` while a block is executed.
    pub head_hash: Option<B256>,
    /// The block timestamp in Unix seconds.
    pub block_timestamp: u64,
    /// The block's base fee in wei per gas.
    pub base_fee: u64,
    /// The account that receives the block's fees.
    pub beneficiary: Address,
}

impl<'a> PrecompileCall<'a> {
    /// Creates a direct call from the zero address in block 0, under the rules with which the chain starts.
    pub fn new(chain: &'a PervadeConfig, address: Address, input: &'a [u8]) -> Self {
        Self {
            chain,
            rules: chain.initial_rules(),
            domain: SigningDomain::default(),
            address,
            caller: Address::ZERO,
            origin: Address::ZERO,
            value: U256::ZERO,
            input,
            is_static: false,
            is_direct: true,
            block_number: 0,
            head_hash: None,
            block_timestamp: 0,
            base_fee: 0,
            beneficiary: Address::ZERO,
        }
    }
}

/// The state mutability of a precompile function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// A `view` or `pure` function. It accepts any kind of call, but no value.
    View,
    /// A function that writes. It accepts only CALL, and no value.
    Write,
    /// A function that writes and accepts value. It accepts only CALL.
    Payable,
}

/// One precompile call, together with the host that provides its gas and state.
pub struct Frame<'a> {
    call: PrecompileCall<'a>,
    host: &'a mut dyn PrecompileHost,
}

impl<'a> Frame<'a> {
    /// Creates a frame that executes `call` on `host`.
    pub fn new(call: PrecompileCall<'a>, host: &'a mut dyn PrecompileHost) -> Self {
        Self { call, host }
    }

    /// Returns the call's arguments and block context.
    pub const fn call(&self) -> &PrecompileCall<'a> {
        &self.call
    }

    /// Returns the rules of the block's protocol version.
    pub const fn rules(&self) -> &'static Rules {
        self.call.rules
    }

    /// Charges the base price of a call and returns the function selector.
    ///
    /// # Errors
    /// Returns an error if the gas does not cover the base price or the calldata is shorter than four bytes.
    pub fn selector(&mut self) -> Result<[u8; 4], PrecompileError> {
        self.charge(self.rules().gas.call)?;
        let selector = self.call.input.first_chunk::<4>().copied();
        selector.ok_or_else(|| PrecompileError::custom(&IPrecompile::MissingSelector {}))
    }

    /// Like [`Self::selector`], but only accepts the functions that `precompile` has in the block's protocol version.
    pub(crate) fn active_selector(&mut self, precompile: Address) -> Result<[u8; 4], PrecompileError> {
        let selector = self.selector()?;
        if self.rules().has_function(precompile, selector) { Ok(selector) } else { Err(self.unknown_function()) }
    }

    /// Returns the revert for a selector that the precompile does not have.
    pub fn unknown_function(&self) -> PrecompileError {
        let selector = self.call.input.first_chunk::<4>().copied().unwrap_or_default();
        PrecompileError::custom(&IPrecompile::UnknownFunction { selector: selector.into() })
    }

    /// Executes one ABI function: checks `access`, decodes the arguments, runs `body` and encodes its result.
    ///
    /// Decoding and encoding are charged per word.
    ///
    /// # Errors
    /// Returns an error if `access` forbids the call, the arguments are malformed, or `body` fails.
    pub fn dispatch<C: SolCall>(
        &mut self,
        access: Access,
        body: impl FnOnce(&mut Self, C) -> Result<C::Return, PrecompileError>,
    ) -> Result<Bytes, PrecompileError> {
        self.guard(access)?;
        let arguments = self.call.input.get(4..).unwrap_or_default();
        self.charge_words(arguments.len(), self.rules().gas.abi_word)?;
        let output = body(self, decode::<C>(arguments)?)?;
        let encoded = C::abi_encode_returns(&output);
        self.charge_words(encoded.len(), self.rules().gas.abi_word)?;
        Ok(encoded.into())
    }

    fn guard(&self, access: Access) -> Result<(), PrecompileError> {
        if access != Access::View && self.call.is_static {
            return Err(PrecompileError::custom(&IPrecompile::WriteInStaticCall {}));
        }
        if access != Access::View && !self.call.is_direct {
            return Err(PrecompileError::custom(&IPrecompile::WriteInDelegateCall {}));
        }
        if access != Access::Payable && self.call.is_direct && !self.call.value.is_zero() {
            return Err(PrecompileError::custom(&IPrecompile::NotPayable {}));
        }
        Ok(())
    }

    /// Charges gas. Call this before doing the work that it pays for.
    pub fn charge(&mut self, gas: u64) -> Result<(), PrecompileError> {
        self.host.charge(gas)
    }

    /// Returns the remaining gas.
    pub fn gas_left(&self) -> u64 {
        self.host.gas_left()
    }

    /// Returns the gas that the call has used so far, minus the storage refunds that it has earned.
    pub fn gas_spent(&self) -> u64 {
        self.host.gas_spent()
    }

    /// Returns whether the transaction itself makes the call, rather than a contract.
    pub fn is_top_level(&self) -> bool {
        self.host.is_top_level()
    }

    /// Moves the rest of the call to a separate meter if possible. See [`PrecompileHost::detach_gas`].
    pub fn detach_gas(&mut self) -> bool {
        self.host.detach_gas()
    }

    /// Returns to the caller's meter. See [`PrecompileHost::attach_gas`].
    pub fn attach_gas(&mut self) -> Result<(), PrecompileError> {
        self.host.attach_gas()
    }

    /// Reads a storage slot of a precompile's account.
    pub fn load(&mut self, account: Address, slot: U256) -> Result<U256, PrecompileError> {
        self.host.load(account, slot)
    }

    /// Writes a storage slot of a precompile's account.
    pub fn store(&mut self, account: Address, slot: U256, value: U256) -> Result<(), PrecompileError> {
        self.host.store(account, slot, value)
    }

    /// Emits an event from a precompile's account.
    pub fn emit<E: SolEvent>(&mut self, account: Address, event: &E) -> Result<(), PrecompileError> {
        let data = event.encode_log_data();
        self.host.log(account, data.topics().to_vec(), data.data)
    }

    /// Returns an account's balance in wei.
    pub fn balance(&mut self, account: Address) -> Result<U256, PrecompileError> {
        self.host.balance(account)
    }

    /// Returns whether an account has code.
    pub fn has_code(&mut self, account: Address) -> Result<bool, PrecompileError> {
        Ok(!self.host.code_hash(account)?.is_zero())
    }

    /// Transfers wei from a precompile's account without running the recipient's code.
    pub fn transfer(&mut self, from: Address, to: Address, wei: U256) -> Result<(), PrecompileError> {
        self.host.transfer(from, to, wei)
    }

    /// Reads a blob that [`Self::keep_content`] stored. `hash` must have been read from a storage slot.
    pub fn content(&mut self, hash: B256) -> Result<Bytes, PrecompileError> {
        self.host.content(hash)
    }

    /// Stores a blob and returns its keccak256 hash.
    ///
    /// The blob is persisted only if a storage slot of a precompile holds the hash when the transaction ends.
    pub fn keep_content(&mut self, content: impl Into<Bytes>) -> Result<B256, PrecompileError> {
        self.host.keep_content(content.into())
    }
}

/// Decodes arguments strictly. Overlapping offsets could expand a short input to gigabytes, and dirty padding has no
/// defined meaning.
pub(super) fn decode<C: SolCall>(arguments: &[u8]) -> Result<C, PrecompileError> {
    let config = AbiDecoderConfig::new().strict(true).validate_allow_trailing_bytes(true);
    C::abi_decode_raw_with_config(arguments, config).map_err(|error| {
        let malformed = IPrecompile::MalformedArguments { selector: C::SELECTOR.into() };
        PrecompileError::with_diagnostic(&malformed, format_args!("{}: {error}", C::SIGNATURE))
    })
}

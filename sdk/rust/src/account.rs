//! Builds and signs EIP-1559 transactions.
use crate::{Key, KeyError, key::coordinates};
use alloc::vec::Vec;
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_primitives::{Address, B256, Bytes, Signature, TxKind, U256, keccak256};
use alloy_rlp::{RlpDecodable, RlpEncodable};
use alloy_sol_types::SolCall;

/// The content of a transaction, without its nonce and fees.
#[derive(Debug, Clone, PartialEq, Eq, RlpEncodable, RlpDecodable)]
pub struct Call {
    /// The recipient, or [`TxKind::Create`] for a contract creation.
    pub to: TxKind,
    /// The amount to transfer, in wei.
    pub value: U256,
    /// The calldata, or the init code followed by its constructor arguments.
    pub input: Bytes,
    /// The gas limit. Unused gas is not charged.
    pub gas_limit: u64,
}

impl Call {
    /// Creates a call to a contract function.
    pub fn function<C: SolCall>(to: Address, call: &C, gas_limit: u64) -> Self {
        Self { to: TxKind::Call(to), value: U256::ZERO, input: call.abi_encode().into(), gas_limit }
    }

    /// Creates a contract deployment. `arguments` are the ABI-encoded constructor arguments.
    pub fn deployment(code: &[u8], arguments: &[u8], gas_limit: u64) -> Self {
        Self { to: TxKind::Create, value: U256::ZERO, input: [code, arguments].concat().into(), gas_limit }
    }

    /// Sets the amount to transfer, in wei.
    #[must_use]
    pub fn with_value(self, value: U256) -> Self {
        Self { value, ..self }
    }
}

/// The EIP-1559 fees of a transaction, in wei per gas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fees {
    /// The maximum of the base fee plus the tip.
    pub max_fee_per_gas: u128,
    /// The maximum tip for the block's beneficiary.
    pub max_priority_fee_per_gas: u128,
}

/// A signed transaction, ready for `eth_sendRawTransaction`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedTransaction {
    /// The transaction hash.
    pub hash: B256,
    /// The encoded transaction (EIP-2718).
    pub raw: Bytes,
}

/// An account on a specific chain, with the key that controls it.
///
/// # Examples
/// ```
/// use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
/// use pervade_client::{Account, Call, PricingPolicy, Secp256k1Key};
///
/// let account = Account::new(Secp256k1Key::new(&B256::repeat_byte(1))?, 1337)?;
/// let transfer = Call { to: Address::ZERO.into(), value: U256::from(1), input: Bytes::new(), gas_limit: 21_000 };
/// let transaction = account.sign(&transfer, 0, PricingPolicy::DEFAULT.fees(1_000_000_000, 0))?;
/// assert_eq!(transaction.hash, keccak256(&transaction.raw));
/// # Ok::<(), pervade_client::KeyError>(())
/// ```
#[derive(Debug, Clone)]
pub struct Account<K> {
    key: K,
    address: Address,
    chain_id: u64,
}

impl<K: Key> Account<K> {
    /// Creates the account that `key` controls.
    ///
    /// # Errors
    /// Returns [`KeyError::NotSecp256k1`] if the key is on another curve.
    pub fn new(key: K, chain_id: u64) -> Result<Self, KeyError> {
        let address = Address::from_word(keccak256(coordinates(&key)?));
        Ok(Self { key, address, chain_id })
    }

    /// Returns the account's address.
    pub const fn address(&self) -> Address {
        self.address
    }

    /// Returns the chain ID that the account signs for.
    pub const fn chain_id(&self) -> u64 {
        self.chain_id
    }

    /// Signs a transaction.
    ///
    /// # Errors
    /// Returns an error if the key fails to sign.
    pub fn sign(&self, call: &Call, nonce: u64, fees: Fees) -> Result<SignedTransaction, KeyError> {
        let transaction = TxEip1559 {
            chain_id: self.chain_id,
            nonce,
            gas_limit: call.gas_limit,
            max_fee_per_gas: fees.max_fee_per_gas,
            max_priority_fee_per_gas: fees.max_priority_fee_per_gas,
            to: call.to,
            value: call.value,
            input: call.input.clone(),
            ..TxEip1559::default()
        };
        let signature = self.key.sign_recoverable(&transaction.signature_hash())?;
        let signature = Signature::from_raw_array(&signature).map_err(|_| KeyError::WrongSignature)?;
        let signed = transaction.into_signed(signature);
        let mut raw = Vec::with_capacity(signed.eip2718_encoded_length());
        signed.eip2718_encode(&mut raw);
        Ok(SignedTransaction { hash: *signed.hash(), raw: raw.into() })
    }
}

//! Stateless validation of encoded transactions, including those whose gas price exceeds 128 bits.
//!
//! Such a price is well-formed, although no account can pay it, and [`Transaction`] cannot represent it. This module
//! validates such transactions as far as possible without executing them.
use crate::{AdmissionError, IntrinsicGas, check_transaction};
use alloy_consensus::{Transaction as _, crypto::secp256k1::recover_signer_unchecked, transaction::SignerRecoverable};
use alloy_eips::Decodable2718;
use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_rlp::{Decodable, EMPTY_STRING_CODE, Header, PayloadView};
use pervade_chainspec::{BlockForks, ChainSpec};
use pervade_storage::Transaction;

/// The highest gas price that [`Transaction`] can represent.
const MAX_NARROW: U256 = U256::from_limbs([u64::MAX, u64::MAX, 0, 0]);
/// The number of signature fields at the end of a transaction: `v` or parity, `r` and `s`.
const SIGNATURE_ITEMS: usize = 3;

/// A transaction that has passed stateless validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdmittedTransaction {
    /// The transaction hash.
    pub hash: B256,
    /// The sender.
    pub sender: Address,
    /// The intrinsic and floor gas.
    pub gas: IntrinsicGas,
    /// The transaction, or `None` if its gas price exceeds 128 bits.
    pub transaction: Option<Transaction>,
}

/// Decodes an EIP-2718 transaction and checks all stateless rules.
///
/// # Errors
/// Returns [`AdmissionError::Encoding`] if the bytes are not a transaction, or an error for the first rule that it
/// violates.
pub fn admit_encoded(
    spec: &ChainSpec,
    bytes: &[u8],
    forks: &BlockForks<'_>,
) -> Result<AdmittedTransaction, AdmissionError> {
    let error = match Transaction::decode_2718_exact(bytes) {
        Ok(transaction) => {
            let gas = check_transaction(spec, &transaction, forks)?;
            let sender = transaction.recover_signer_unchecked().map_err(|_| AdmissionError::Signature)?;
            let hash = *transaction.tx_hash();
            return Ok(AdmittedTransaction { hash, sender, gas, transaction: Some(transaction) });
        }
        Err(error) => AdmissionError::Encoding(error.to_string()),
    };
    let Some(wide) = WideTransaction::parse(bytes) else { return Err(error) };
    let Some(narrow) = wide.narrowed() else { return Err(error) };
    // Check the rules that do not depend on prices on a copy whose prices are clamped to 128 bits.
    let gas = check_transaction(spec, &narrow, forks)?;
    wide.check_prices(narrow.gas_limit())?;
    let hash = wide.signing_hash(narrow.chain_id());
    let sender = recover_signer_unchecked(narrow.signature(), hash).map_err(|_| AdmissionError::Signature)?;
    Ok(AdmittedTransaction { hash: keccak256(bytes), sender, gas, transaction: None })
}

/// A transaction with a price above 128 bits, as a list of raw RLP items.
struct WideTransaction<'a> {
    /// The EIP-2718 type, or `None` for a legacy transaction.
    transaction_type: Option<u8>,
    /// The RLP-encoded fields, including their headers.
    items: Vec<&'a [u8]>,
    /// The indexes of the price fields. The fee cap is last.
    prices: &'static [usize],
}

impl<'a> WideTransaction<'a> {
    /// Parses a transaction. Returns `None` if the bytes are not an RLP list of a known type, or if all prices fit into
    /// 128 bits.
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (transaction_type, mut list, prices): (_, _, &[usize]) = match bytes {
            [0x01, list @ ..] => (Some(1), list, &[2]),
            [transaction_type @ 0x02..=0x04, list @ ..] => (Some(*transaction_type), list, &[2, 3]),
            _ => (None, bytes, &[1]),
        };
        let PayloadView::List(items) = Header::decode_raw(&mut list).ok()? else { return None };
        let wide = Self { transaction_type, items, prices };
        let any_wide = prices.iter().any(|index| wide.price(*index).is_some_and(|price| price > MAX_NARROW));
        (list.is_empty() && any_wide).then_some(wide)
    }

    fn price(&self, index: usize) -> Option<U256> {
        let mut item = *self.items.get(index)?;
        U256::decode(&mut item).ok()
    }

    /// Returns the transaction with its prices clamped to 128 bits.
    fn narrowed(&self) -> Option<Transaction> {
        let mut items: Vec<Vec<u8>> = self.items.iter().map(|item| item.to_vec()).collect();
        for index in self.prices {
            let price = self.price(*index)?.min(MAX_NARROW);
            *items.get_mut(*index)? = alloy_rlp::encode(price);
        }
        let bytes = self.encode(items.iter().map(Vec::as_slice).collect());
        Transaction::decode_2718_exact(&bytes).ok()
    }

    fn check_prices(&self, gas_limit: u64) -> Result<(), AdmissionError> {
        let prices: Vec<U256> = self.prices.iter().filter_map(|index| self.price(*index)).collect();
        if let [tip, cap] = *prices
            && tip > cap
        {
            return Err(AdmissionError::TipAboveCap);
        }
        match prices.last().and_then(|price| price.checked_mul(U256::from(gas_limit))) {
            Some(_) => Ok(()),
            None => Err(AdmissionError::CostOverflow),
        }
    }

    /// Returns the hash that the sender signed. In a legacy transaction, the chain ID replaces the signature fields
    /// (EIP-155).
    fn signing_hash(&self, chain_id: Option<u64>) -> B256 {
        let signed = self.items.len().saturating_sub(SIGNATURE_ITEMS);
        let mut items: Vec<&[u8]> = self.items.iter().take(signed).copied().collect();
        let chain_id = chain_id.filter(|_| self.transaction_type.is_none()).map(alloy_rlp::encode);
        if let Some(chain_id) = &chain_id {
            items.extend([chain_id.as_slice(), &[EMPTY_STRING_CODE], &[EMPTY_STRING_CODE]]);
        }
        keccak256(self.encode(items))
    }

    fn encode(&self, items: Vec<&[u8]>) -> Vec<u8> {
        let payload = items.concat();
        let mut out: Vec<u8> = self.transaction_type.into_iter().collect();
        Header { list: true, payload_length: payload.len() }.encode(&mut out);
        out.extend(payload);
        out
    }
}

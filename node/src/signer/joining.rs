//! Validates the only transaction that a remote signer signs: a new validator's call to `join`.
//!
//! The chain accepts `join` only from an invited key. A compromised node therefore cannot use the signer to cast
//! governance votes, and a removed validator can rejoin with the same key.
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_primitives::{B256, TxKind, U256};
use alloy_rlp::Decodable;
use alloy_sol_types::SolCall;
use pervade_chainspec::params::GOVERNANCE_ADDRESS;
use pervade_consensus::ChainIdentity;
use pervade_contracts::IGovernance;

/// The type byte of an EIP-1559 transaction.
const DYNAMIC_FEE: u8 = 2;
/// The maximum cost of the transaction: one ether, which is the amount that a new validator's account is funded with.
const COST_WEI_MAX: u128 = 1_000_000_000_000_000_000;

/// Returns the signing hash of an encoded `join` transaction.
///
/// # Errors
/// Returns the reason if the transaction must not be signed.
pub(super) fn join_digest(bytes: &[u8], chain: &ChainIdentity) -> Result<B256, String> {
    let transaction = decode(bytes).ok_or("not an unsigned EIP-1559 transaction")?;
    let is_join = transaction.to == TxKind::Call(GOVERNANCE_ADDRESS)
        && transaction.value == U256::ZERO
        && IGovernance::joinCall::abi_decode(&transaction.input).is_ok();
    if !is_join {
        return Err("transaction is not a call to `join`".into());
    }
    if transaction.chain_id != chain.chain_id {
        return Err(format!("transaction is for chain {}, not {}", transaction.chain_id, chain.chain_id));
    }
    if u128::from(transaction.gas_limit).saturating_mul(transaction.max_fee_per_gas) > COST_WEI_MAX {
        return Err("transaction may cost more than one ether".into());
    }
    // Otherwise a compromised node could drain the account through repeated tips.
    if transaction.max_priority_fee_per_gas > 0 {
        return Err("transaction has a priority fee".into());
    }
    Ok(transaction.signature_hash())
}

fn decode(bytes: &[u8]) -> Option<TxEip1559> {
    let (kind, mut fields) = bytes.split_first()?;
    let transaction = TxEip1559::decode(&mut fields).ok()?;
    (*kind == DYNAMIC_FEE && fields.is_empty()).then_some(transaction)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::Address;

    const CHAIN: ChainIdentity = ChainIdentity { chain_id: 7, genesis_hash: B256::ZERO };

    fn joining() -> TxEip1559 {
        TxEip1559 {
            chain_id: 7,
            gas_limit: 600_000,
            max_fee_per_gas: 1_000_000_000,
            to: TxKind::Call(GOVERNANCE_ADDRESS),
            input: IGovernance::joinCall { proposalId: U256::from(3) }.abi_encode().into(),
            ..Default::default()
        }
    }

    fn check(transaction: &TxEip1559) -> Result<B256, String> {
        join_digest(&transaction.encoded_for_signing(), &CHAIN)
    }

    #[test]
    fn signs_only_join_transactions() {
        assert_eq!(check(&joining()).unwrap(), joining().signature_hash());
        let any_vote = IGovernance::voteCall { proposalId: U256::from(3), support: true }.abi_encode();
        for (transaction, reason) in [
            (TxEip1559 { input: any_vote.into(), ..joining() }, "not a call to `join`"),
            (TxEip1559 { value: U256::from(1), ..joining() }, "not a call to `join`"),
            (TxEip1559 { to: TxKind::Call(Address::ZERO), ..joining() }, "not a call to `join`"),
            (TxEip1559 { input: Default::default(), ..joining() }, "not a call to `join`"),
            (TxEip1559 { chain_id: 8, ..joining() }, "is for chain 8, not 7"),
            (TxEip1559 { max_fee_per_gas: 2_000_000_000_000, ..joining() }, "more than one ether"),
            (TxEip1559 { max_priority_fee_per_gas: 1, ..joining() }, "has a priority fee"),
        ] {
            assert!(check(&transaction).unwrap_err().contains(reason), "{reason}");
        }
        assert!(join_digest(&[2], &CHAIN).is_err());
    }
}

//! Many accounts, made by a contract: as many in a transaction as one may have.
use crate::harness::{DEV_CHAIN_ID, Fees, dev_account, sign, sign_deploy};
use alloy_eips::Decodable2718;
use alloy_primitives::{B256, Bytes, TxKind, U256, hex};
use alloy_sol_types::SolValue;
use pervade_evm_ext::ProposalTransaction;
use pervade_storage::Transaction;
use std::sync::Arc;

/// Gives a wei to each address from one on: the first word of its input says where, the second how many.
const MAKER: [u8; 25] = hex!("6020355b5f5f5f5f6001855f35015ff1506001900380600357");
/// Accounts of one transaction, some 37,000 gas each.
const ACCOUNTS_MAX: u64 = 400;

/// Transactions of the last development account that make so many accounts.
pub(super) fn making(accounts: u64) -> eyre::Result<Vec<ProposalTransaction>> {
    if accounts == 0 {
        return Ok(Vec::new());
    }
    let (maker, fees) = (dev_account(9), Fees::default());
    let contract = maker.address().create(0);
    // PUSH1 length, DUP1, PUSH1 offset, PUSH0, CODECOPY, PUSH0, RETURN.
    let creation = [&[0x60, MAKER.len() as u8, 0x80, 0x60, 9, 0x5f, 0x39, 0x5f, 0xf3][..], &MAKER].concat();
    let mut signed = vec![sign_deploy(&maker, DEV_CHAIN_ID, 0, creation.into(), 200_000, fees)];
    for (nonce, first) in (1..).zip((0..accounts).step_by(ACCOUNTS_MAX as usize)) {
        let count = ACCOUNTS_MAX.min(accounts - first);
        let input = (U256::from(first) + (U256::ONE << 100), U256::from(count)).abi_encode().into();
        let (to, gas) = (TxKind::Call(contract), 200_000 + 40_000 * count);
        signed.push(sign(&maker, DEV_CHAIN_ID, nonce, to, U256::from(count), input, gas, fees));
    }
    let candidate = |(hash, raw): (B256, Bytes)| {
        Ok(ProposalTransaction {
            transaction: Arc::new(Transaction::decode_2718_exact(&raw)?),
            hash,
            sender: maker.address(),
        })
    };
    signed.into_iter().map(candidate).collect()
}

//! [`LogWatch`]: a contract's logs, each proved by its receipt.
//!
//! `eth_getLogs` only says which transactions to look at. Content and order come from proved receipts, so a node can omit a
//! transaction, but cannot invent, repeat or reorder logs.
use crate::{Chain, ClientError, Log, Node, ProofError, chain::ask};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
    vec::Vec,
};
use alloy_primitives::{Address, B256, U64};
use serde::Deserialize;
use serde_json::json;

/// Blocks of one poll.
const BLOCKS_MAX: u64 = 1_000;
/// Transactions of one poll, unless a single block has more: each costs up to two requests.
const TRANSACTIONS_MAX: usize = 256;
/// JSON-RPC's code for a query that exceeds a limit of the node (EIP-1474).
const LIMIT_EXCEEDED: i32 = -32005;

/// Which logs to watch, and how far they have been read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogWatch {
    /// The contract.
    pub address: Address,
    /// Topics by position; `None` matches any.
    pub topics: Vec<Option<B256>>,
    /// The first block that has not been read. Save it to continue after a restart.
    pub next_block: u64,
}

/// A log of a certified block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvedLog {
    /// Number of the block.
    pub block: u64,
    /// Hash of the transaction.
    pub transaction: B256,
    /// The log.
    pub log: Log,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedLog {
    transaction_hash: B256,
}

impl<N: Node> Chain<N> {
    /// Follows the chain, returns the logs of the next blocks in order, and advances `watch`. More blocks are ready while
    /// `watch.next_block` is not above the head.
    ///
    /// # Errors
    /// As [`Self::receipt`]. `watch` is unchanged then, so the call can be repeated.
    pub async fn logs(&mut self, watch: &mut LogWatch) -> Result<Vec<ProvedLog>, ClientError> {
        self.follow().await?;
        let head = self.light().header().number;
        if watch.next_block > head {
            return Ok(Vec::new());
        }
        let (transactions, last) = watch.transactions(self.node(), head).await?;
        let mut found = BTreeMap::new();
        for transaction in transactions {
            let missing = || ProofError::Log { transaction };
            let ((block, index), receipt) = self.located_receipt(transaction).await?.ok_or_else(missing)?;
            let logs = receipt.logs.into_iter().filter(|log| watch.matches(log));
            let logs: Vec<_> = logs.map(|log| ProvedLog { block, transaction, log }).collect();
            if logs.is_empty() || !(watch.next_block..=last).contains(&block) {
                return Err(missing().into());
            }
            found.insert((block, index), logs);
        }
        watch.next_block = last.saturating_add(1);
        Ok(found.into_values().flatten().collect())
    }
}

impl LogWatch {
    fn matches(&self, log: &Log) -> bool {
        log.address == self.address
            && log.topics().len() >= self.topics.len()
            && self.topics.iter().zip(log.topics()).all(|(wanted, topic)| wanted.is_none_or(|wanted| wanted == *topic))
    }

    /// Transactions that the node lists for the next blocks, and the last of these blocks. Halves a range that has too many.
    async fn transactions(&self, node: &impl Node, head: u64) -> Result<(BTreeSet<B256>, u64), ClientError> {
        let first = self.next_block;
        let mut last = head.min(first.saturating_add(BLOCKS_MAX - 1));
        loop {
            let [from, to] = [first, last].map(U64::from);
            let filter = json!({ "address": self.address, "topics": self.topics, "fromBlock": from, "toBlock": to });
            match ask::<Vec<ListedLog>>(node, "eth_getLogs", vec![filter]).await {
                Ok(listed) => {
                    let transactions: BTreeSet<_> = listed.iter().map(|log| log.transaction_hash).collect();
                    if transactions.len() <= TRANSACTIONS_MAX || last == first {
                        return Ok((transactions, last));
                    }
                }
                Err(ClientError::Refused { code: LIMIT_EXCEEDED, .. }) if last > first => {}
                Err(error) => return Err(error),
            }
            last = first.midpoint(last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloy_primitives::{Bytes, U256};
    use serde_json::Value;

    /// Lists so many transactions a block, and refuses longer ranges.
    struct Lister {
        per_block: u64,
        blocks_max: u64,
    }

    impl Node for Lister {
        async fn call(&self, method: &'static str, params: Vec<Value>) -> Result<Value, ClientError> {
            let number = |name| params[0][name].as_str().unwrap().parse::<U64>().unwrap().to::<u64>();
            let blocks = number("toBlock") - number("fromBlock") + 1;
            if blocks > self.blocks_max {
                return Err(ClientError::Refused {
                    method,
                    code: LIMIT_EXCEEDED,
                    message: "".into(),
                    data: Bytes::new(),
                });
            }
            Ok((0..blocks * self.per_block).map(|n| json!({ "transactionHash": B256::from(U256::from(n)) })).collect())
        }
    }

    #[tokio::test]
    async fn a_poll_stays_within_its_own_limits_and_those_of_the_node() {
        let watch = LogWatch { address: Address::ZERO, topics: Vec::new(), next_block: 1 };
        let many = TRANSACTIONS_MAX as u64;
        for (per_block, blocks_max, head, expected) in [
            (0, u64::MAX, BLOCKS_MAX, Some(BLOCKS_MAX)),
            (0, u64::MAX, BLOCKS_MAX + 1, Some(BLOCKS_MAX)),
            (1, u64::MAX, many, Some(many)),
            (1, u64::MAX, many + 1, Some(many / 2 + 1)),
            (many + 1, u64::MAX, 4, Some(1)),
            (1, 10, 32, Some(8)),
            (1, 0, 32, None),
        ] {
            let found = watch.transactions(&Lister { per_block, blocks_max }, head).await;
            assert_eq!(found.ok().map(|(_, last)| last), expected, "{per_block} a block up to {head}");
        }
    }
}

//! Reads an account's balance from an untrusted node and verifies it with the light client.
//!
//! The only trusted inputs are the chain ID and the genesis hash. Get them from the network's operator, not from the node that
//! you query. Start a network with `make devnet`, then run:
//!
//! ```text
//! cargo run -p pervade-examples --example verify_state URL CHAIN_ID GENESIS_HASH ADDRESS
//! ```
use pervade_client::{ChainClient, ChainIdentity, HttpRpcClient};

#[tokio::main]
async fn main() -> eyre::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [url, chain_id, genesis_hash, address] = arguments.as_slice() else {
        eyre::bail!("usage: verify_state URL CHAIN_ID GENESIS_HASH ADDRESS");
    };
    let identity = ChainIdentity { chain_id: chain_id.parse()?, genesis_hash: genesis_hash.parse()? };

    // Verify every validator set change since genesis, and then the commit certificate of the latest block.
    let mut chain = ChainClient::connect(HttpRpcClient::new(url)?, identity, identity.genesis_hash).await?;
    let changes = chain.follow().await?;
    println!("verified block {} after {changes} validator set changes", chain.light().header().number);

    // Verify the account's Merkle proof against the state root of that block.
    let account = chain.account(address.parse()?, &[]).await?;
    println!("{address} has {} wei and nonce {}", account.balance, account.nonce);
    Ok(())
}

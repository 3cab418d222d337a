//! Helpers for the ERC-20 test token, whose bytecode is committed in `tests/contracts`.
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_sol_types::{SolCall, SolValue};

alloy_sol_types::sol! {
    /// The functions of `Token.sol` that the tests call.
    contract IToken {
        function transfer(address to, uint256 value) external returns (bool);
        function balanceOf(address owner) external view returns (uint256);
        function mint(address to, uint256 value) external;
        function fill(uint256 first, uint256 count) external;
    }
}

/// The call encoding and storage layout of the test token.
#[derive(Debug, Clone, Copy)]
pub struct Token;

impl Token {
    /// Returns the creation code of a token whose deployer receives `supply`.
    ///
    /// # Panics
    /// Panics if the committed artifact is malformed.
    pub fn creation_code(supply: U256) -> Bytes {
        let artifact: serde_json::Value = serde_json::from_str(include_str!("../../contracts/Token.json"))
            .expect("tests/contracts/Token.json is JSON");
        let code = artifact["bytecode"].as_str().and_then(|text| hex::decode(text.trim_start_matches("0x")).ok());
        let mut code = code.expect("tests/contracts/Token.json has bytecode");
        code.extend(supply.abi_encode());
        code.into()
    }

    /// Returns the calldata for `transfer`.
    pub fn transfer(to: Address, value: U256) -> Bytes {
        IToken::transferCall { to, value }.abi_encode().into()
    }

    /// Returns the calldata for `mint`.
    pub fn mint(to: Address, value: U256) -> Bytes {
        IToken::mintCall { to, value }.abi_encode().into()
    }

    /// Returns the calldata for `balanceOf`.
    pub fn balance_of(owner: Address) -> Bytes {
        IToken::balanceOfCall { owner }.abi_encode().into()
    }

    /// Returns the calldata for `fill`, which writes `count` slots starting at `first`.
    pub fn fill(first: U256, count: U256) -> Bytes {
        IToken::fillCall { first, count }.abi_encode().into()
    }

    /// Returns the storage slot of the balance of `owner`. The balances are a mapping at slot 0.
    pub fn balance_slot(owner: Address) -> B256 {
        keccak256((owner, U256::ZERO).abi_encode())
    }
}

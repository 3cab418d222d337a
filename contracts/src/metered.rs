//! Bindings for `examples/Metered.sol` and `examples/Households.sol`.
use crate::{
    IThings::KeyType,
    ITotals::{Exchange, Meter},
};
use alloy_primitives::{B256, Bytes};

alloy_sol_types::sol! {
    /// The functions that the metered template adds to those of every agreement. A `quality` is an `ITotals.Quality`.
    #[allow(missing_docs)]
    interface Metered {
        #[derive(Debug, Default)]
        struct Billing {
            uint128 collateral;
            uint128 correctionLimit;
            uint96 billingUnit;
            uint96 divisor;
            uint32 correctionSeconds;
        }
        #[derive(Debug, PartialEq, Eq)]
        struct Bill { int128 amount; uint8 quality; bool isCorrected; }

        event BillingTerms(uint64 indexed measurement, address token, uint96 billingUnit, uint96 divisor, uint64 closedAt);
        event Billed(
            uint64 indexed measurement, bytes32 indexed device, uint32 meter, int128 total, int128 amount, uint8 quality
        );
        event Corrected(uint64 indexed measurement, bytes32 indexed device, uint32 meter, int128 amount);

        function proposeExchange((uint32, uint64, (bytes32, uint8, bytes), uint64[], uint64[]) exchange) external;
        function bill(uint32 count) external;
        function proposeCorrection(uint32 meter, int128 amount) external;
        function bills() external view returns (Bill[] memory);
        function isBilled() external view returns (bool);
        function areBillsFinal() external view returns (bool);
        function billingUnit() external view returns (uint96);
        function divisor() external view returns (uint96);
        function correctionLimit() external view returns (uint128);
        function correctionSeconds() external view returns (uint32);
        function correctionDeadline() external view returns (uint64);
    }

    /// The prepaid accounts of the metered template.
    #[allow(missing_docs)]
    interface Households {
        function assign(bytes32[] devices, address[] households) external;
        function prepay(address household, uint128 amount) external;
        function charge(address agreement) external;
        function refund(address household, uint128 amount) external;
        function balanceOf(address household) external view returns (int256);
    }
}

impl From<Exchange> for Metered::proposeExchangeCall {
    fn from(Exchange { meter, time, successor, last, first }: Exchange) -> Self {
        Self { exchange: (meter, time, (successor.device, successor.keyType as u8, successor.key), last, first) }
    }
}

impl Meter {
    /// Returns a meter whose key is not pinned.
    pub const fn unsigned(device: B256) -> Self {
        Self { device, keyType: KeyType::None, key: Bytes::new() }
    }
}

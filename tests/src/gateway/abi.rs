//! The interfaces of the test contracts that the scenarios and the demo call.
#![allow(missing_docs)]

alloy_sol_types::sol! {
    /// `Shipping.sol`
    contract IShipping {
        function ask(string calldata device) external;
        function price() external view returns (uint256);
        function failure() external view returns (uint16);
        function lastRequest() external view returns (uint256);
    }

    /// `AssetTracking.sol`
    contract IAssetTracking {
        function arrivals(bytes32 container) external view returns (uint256);
        function arm() external payable;
        function trigger() external view returns (uint256);
    }

    /// `Delivery.sol`
    contract IDelivery {
        function begin() external payable;
        function payments() external view returns (uint256);
        function refunds() external view returns (uint256);
    }
}

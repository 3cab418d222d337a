// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Agreement, IMeasurements} from "../Agreement.sol";

/// @title An escrow for one refrigerated shipment, with a public or a private tracker
/// @notice The shipper (the customer) pays the carrier (the supplier), less a penalty for the time that was too warm or has no
/// readings. If the terms have a destination, the carrier gets nothing unless the tracker arrives before the end of the period.
contract ColdChain is Agreement {
    /// @notice The time that is free of penalty.
    uint32 public allowedSeconds;
    uint128 public penaltyPerSecond;
    bool private _mustArrive;

    constructor(IMeasurements.MeasurementTerms memory terms, Payment memory payment_, uint32 allowedSeconds_, uint128 penaltyPerSecond_)
        Agreement(terms, payment_)
    {
        (allowedSeconds, penaltyPerSecond, _mustArrive) = (allowedSeconds_, penaltyPerSecond_, terms.destination.length != 0);
    }

    function _amountOwed(uint64 breachSeconds, uint64 arrivalTime) internal view override returns (uint256) {
        if (_mustArrive && arrivalTime == 0) return 0;
        uint256 penalty = breachSeconds > allowedSeconds ? uint256(breachSeconds - allowedSeconds) * penaltyPerSecond : 0;
        return penalty < payment.price ? payment.price - penalty : 0;
    }
}

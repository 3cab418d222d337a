// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IAgreements} from "../IAgreements.sol";

/// @title A bonus for a driver whose shipment earns the full freight
/// @notice This example acts on the outcome of an agreement that is not confidential. The two parties can settle on any amount together,
/// so the sponsor must trust one of them, or be one.
contract DeliveryBonus {
    IAgreements private constant AGREEMENTS = IAgreements(address(0x7105));

    address public immutable sponsor = msg.sender;
    address public immutable driver;
    uint64 public immutable agreement;
    int128 public immutable fullFreight;

    /// @notice The ether that is sent with the deployment is the bonus.
    constructor(address driver_, uint64 agreement_, int128 fullFreight_) payable {
        require(AGREEMENTS.agreementOf(agreement_).phase == IAgreements.Phase.Active, "The agreement is not in force.");
        (driver, agreement, fullFreight) = (driver_, agreement_, fullFreight_);
    }

    /// @notice Pays the bonus to the driver, or back to the sponsor. Anyone can call this, because a settlement calls no contract.
    function release() external {
        (bool isSettled, int128 amount) = AGREEMENTS.outcomeOf(agreement, 0);
        require(isSettled, "The shipment is not settled yet.");
        (bool isPaid,) = (amount >= fullFreight ? driver : sponsor).call{value: address(this).balance}("");
        require(isPaid, "The recipient refused the bonus.");
    }
}

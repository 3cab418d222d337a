// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IContractDatabase} from "../../contracts/IContractDatabase.sol";
import {Freight} from "../../contracts/examples/Freight.sol";

/// @notice Freight with events that include the written values, and a function that emits many of them at once.
contract ReportedFreight is Freight {
    constructor() Freight(0) {
        DATABASE.setEvents(database(), IContractDatabase.Events.Values);
    }

    function setStatuses(uint256 id, uint8 first, uint256 count) external onlyUpgrader {
        for (uint256 i = 0; i < count; i++) {
            unchecked {
                shipments.setStatus(id, first + uint8(i));
            }
        }
    }

    function remove(uint256 id) external onlyUpgrader {
        shipments.remove(id);
    }
}

// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IThings} from "../../contracts/IThings.sol";
import {PervasiveContract} from "../../contracts/PervasiveContract.sol";

/// A version of a service that logs each firing and response, and counts them in a table.
contract Logbook is PervasiveContract {
    bytes32 private immutable thing;
    uint64 private immutable number;

    event Handled(uint64 version, bool isFiring, uint256 id, uint256 count);
    event Sealed(bytes32 indexed box, int32 t);

    constructor(bytes32 thing_, uint64 number_) PervasiveContract(0) { (thing, number) = (thing_, number_); }

    function version() external pure override returns (string memory) { return "test"; }

    function watch() external payable { _createTrigger(_publishedTrigger(thing), msg.value); }

    function ask() external returns (uint256) { return _read(thing, "temp", IThings.Aggregation.Gateway); }

    function seal(bytes32 mappingId, bytes32 box, int32 t) external {
        publishEvent(mappingId, abi.encode(Sealed.selector, box), abi.encode(t));
    }

    function _onResult(uint256 requestId, bytes calldata) internal override { _log(false, requestId); }

    function _onFiring(uint256, IThings.Firing calldata firing) internal override { _log(true, firing.number); }

    function _onFailure(uint256, uint16) internal override {}

    function _log(bool isFiring, uint256 id) private {
        uint256 count = _getUint("counts", 0) + 1;
        _putUint("counts", 0, count);
        emit Handled(number, isFiring, id, count);
    }
}

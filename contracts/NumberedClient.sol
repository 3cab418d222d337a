// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "./ISemantics.sol";
import {MessageClient} from "./MessageClient.sol";

/// @title Base contract for waiting until no message of a device is missing
/// @notice A device that reconnects often sends its live value before its backlog. For example, the messages 1, 2 and 6 arrive,
/// and then 3, 4 and 5. `_onNumbered` gets each of them at once. `_onComplete` says how far none is missing: through 1, 2, 3, 4,
/// and finally 6. Pay in `_onComplete`, so that a withheld or skipped message stops the payment instead of changing it.
abstract contract NumberedClient is MessageClient {
    /// @dev The most numbers that one call completes, which bounds its gas.
    uint64 private constant STEP_MAX = 256;

    /// @notice The highest number through which none of a device's messages is missing. Numbers start at 1.
    mapping(bytes32 thing => uint64) public completeThrough;
    /// @dev One bit for each number that has arrived.
    mapping(bytes32 thing => mapping(uint64 word => uint256)) private _arrived;

    /// @notice Completes the next numbers of a device that have arrived. Each message does that too, so this is needed only if more
    /// than 256 have waited behind a gap, and the device has stopped sending. Anyone can call it.
    function advance(bytes32 thing) public {
        uint64 from = completeThrough[thing];
        uint64 through = from;
        while (through - from < STEP_MAX && _hasArrived(thing, through + 1)) through++;
        if (through == from) return;
        completeThrough[thing] = through;
        _onComplete(thing, from + 1, through);
    }

    /// @dev Returns the number of a message, which the device must never use for another event. Use a counter in the payload, or
    /// `message.sequence` of a device that never restarts its numbers. Otherwise a later message could fill the gap of a withheld one.
    function _numberOf(ISemantics.DecodedMessage calldata message) internal view virtual returns (uint64);

    /// @dev Handles the first message that has this number. The numbers come in any order.
    function _onNumbered(uint64 number, ISemantics.DecodedMessage calldata message) internal virtual;

    /// @dev Handles the news that all numbers through `last` have arrived. The previous call has covered those before `first`.
    function _onComplete(bytes32 thing, uint64 first, uint64 last) internal virtual;

    /// @dev Stops waiting for the numbers before `next`, for a device that is already counting or has restarted. `_onComplete` does
    /// not cover them.
    function _expectFrom(bytes32 thing, uint64 next) internal {
        if (next > completeThrough[thing]) completeThrough[thing] = next - 1;
        advance(thing);
    }

    function _onMessage(uint256, ISemantics.DecodedMessage calldata message) internal override {
        uint64 number = _numberOf(message);
        if (number <= completeThrough[message.thing] || _hasArrived(message.thing, number)) return;
        _arrived[message.thing][number / 256] |= 2 ** uint256(number % 256);
        _onNumbered(number, message);
        advance(message.thing);
    }

    function _hasArrived(bytes32 thing, uint64 number) private view returns (bool) {
        return (_arrived[thing][number / 256] >> (number % 256)) & 1 == 1;
    }
}

// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Bill} from "./Bills.sol";
import {Reading} from "./Readings.sol";
import {Change} from "./Tariffs.sol";

/// @notice Everything on which one bill depends. Times are Unix seconds. A period owns an event at its end, but none at its start.
/// @param parameters The ABI encoding of the terms' own struct of parameters.
/// @param index The number of earlier periods.
/// @param start The start of the billed time. It is that of the period, unless the item starts or its parameters change within it.
/// @param end The end of the billed time. It equals `start` if only deferred time is billed, for an item that has ended or for an earlier period's limits.
/// @param periodSeconds The length of the whole period. A charge per period is due in the proportion of `end - start` to this.
/// @param utcOffsets The seconds by which the offer's local time is ahead of UTC. Without any, it is UTC. `Calendar` reads them.
/// @param isLast Whether no time follows, so that the bill must leave nothing for later.
/// @param carry The carry of the previous bill. It is empty in the first period, and after one in which the terms failed.
/// @param series The readings of each source in the order of time, with up to four neighbors on each side of the period.
struct Input {
    bytes parameters;
    uint256 index;
    int256 start;
    int256 end;
    int256 periodSeconds;
    Change[] utcOffsets;
    bool isLast;
    bytes carry;
    Reading[][] series;
}

/// @title Payment terms as a pure function of readings
/// @notice docs/build/custom-terms.md shows how to write, test and offer terms.
/// @dev Terms also declare `check(Parameters)`, which reverts for unusable parameters and puts their type into the ABI. Terms that never set
/// `completedAt` can declare `canComplete()` to return false, so that agents need not run them for each new reading. Others can declare
/// `completingValue(bytes parameters) returns (int256 value, int256 radiusMeters)`. Agents then run them before the period's end only if the
/// first source reports that value, or a position within that radius of it.
interface ITerms {
    /// @notice Returns what the customer owes the supplier. The bill's range must contain the amount that any missing readings could give.
    function evaluate(Input memory input) external pure returns (Bill memory);
}

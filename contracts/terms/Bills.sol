// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {Range, Ranges, exactly} from "./Ranges.sol";

/// @notice One line of a bill, as estimated. Its unit price is the amount divided by the quantity.
/// @param quantity The quantity with 18 decimals.
/// @param unit The UCUM unit of the quantity.
/// @param spread By how much missing readings can change the line. It only explains a held amount.
struct Line {
    string label;
    int256 quantity;
    string unit;
    int256 amount;
    int256 spread;
}

/// @notice The result of terms. Amounts are in the smallest unit of the currency, and negative if the supplier pays.
/// @param amount The total. Its estimate is the sum of the lines.
/// @param carry What the next period needs to know, such as the last billed reading.
/// @param deferredSeconds The time before the period's end that is left to the next bill, whose series start that much earlier.
/// @param deferredAmount What the next bill can charge for that time. On account, the node bills its estimate now, and deducts it next time.
/// @param completedAt The time in the period at which the agreement was fulfilled, as by an arrival, or zero. It can then settle early.
struct Bill {
    Line[] lines;
    Range amount;
    bytes carry;
    int256 deferredSeconds;
    Range deferredAmount;
    int256 completedAt;
}

using Bills for Bill global;

/// @title Lines, rounding and the tolerance
library Bills {
    /// @notice Appends a line, and adds its amount to the total.
    function add(Bill memory bill, string memory label, int256 quantity, string memory unit, Range memory amount) internal pure {
        Line[] memory lines = new Line[](bill.lines.length + 1);
        for (uint256 i = 0; i < bill.lines.length; i++) lines[i] = bill.lines[i];
        lines[bill.lines.length] = Line(label, quantity, unit, amount.estimate, amount.most - amount.least);
        (bill.lines, bill.amount) = (lines, bill.amount.plus(amount));
    }

    /// @notice Appends a lump sum.
    function add(Bill memory bill, string memory label, Range memory amount) internal pure {
        add(bill, label, 1e18, "1", amount);
    }

    /// @notice Leaves some time before the end to the next bill, with what that time can cost.
    function defer(Bill memory bill, int256 duration, Range memory amount) internal pure {
        if (duration > bill.deferredSeconds) bill.deferredSeconds = duration;
        bill.deferredAmount = bill.deferredAmount.plus(amount);
    }

    /// @notice Limits the total, and appends a line if that changes the estimate.
    function clamp(Bill memory bill, string memory label, int256 low, int256 high) internal pure {
        Range memory limited = bill.amount.clamp(low, high);
        if (limited.estimate != bill.amount.estimate) add(bill, label, exactly(limited.estimate - bill.amount.estimate));
        bill.amount = limited;
    }

    /// @notice Divides all amounts, so that the total is rounded once and the lines still add up to it.
    function round(Bill memory bill, int256 divisor) internal pure {
        (int256 exact, int256 rounded) = (0, 0);
        for (uint256 i = 0; i < bill.lines.length; i++) {
            exact += bill.lines[i].amount;
            bill.lines[i].amount = Ranges.divide(exact, divisor) - rounded;
            rounded += bill.lines[i].amount;
            bill.lines[i].spread = Ranges.divide(bill.lines[i].spread, divisor);
        }
        bill.amount = bill.amount.over(divisor);
        bill.deferredAmount = bill.deferredAmount.over(divisor);
    }

    /// @notice Applies an agreement's tolerance, which is not up to the terms. The estimate is due if it cannot be wrong by more than that.
    /// @return due The amount that the supplier gets at least.
    /// @return held The further amount that the readings leave open.
    function split(Bill memory bill, int256 tolerance) internal pure returns (int256 due, int256 held) {
        Range memory amount = bill.amount;
        if (amount.estimate - amount.least <= tolerance && amount.most - amount.estimate <= tolerance) return (amount.estimate, 0);
        return (amount.least, amount.most - amount.least);
    }
}

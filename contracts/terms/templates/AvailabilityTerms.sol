// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Calendar} from "../Calendar.sol";
import {Bill, ITerms, Input} from "../ITerms.sol";
import {Range, exactly} from "../Ranges.sol";
import {Readings} from "../Readings.sol";
import {Sensor, Signal, Signals} from "../Signals.sol";

/// @title A service fee, less a credit if a machine was not available for long enough
/// @notice The only source is the machine's state as a text, which it reports regularly and at each change. A part of a period has
/// its share of the fee and the credits, and is judged by its own availability.
contract AvailabilityTerms is ITerms {
    /// @notice A credit for an availability below a target, in millionths of the period. The largest credit that applies counts.
    struct Tier {
        int256 target;
        int256 credit;
    }

    /// @param downStates The states in which the machine is not available.
    /// @param maxStepSeconds The longest regular time between reports.
    /// @param shortestStateSeconds The time that every state lasts at least, such as that of a restart. A shorter fault could be hidden.
    struct Parameters {
        int256 fee;
        Tier[] tiers;
        string[] downStates;
        int256 maxStepSeconds;
        int256 shortestStateSeconds;
    }

    /// @notice Reverts unless the parameters are usable.
    function check(Parameters memory p) public pure {
        require(p.fee > 0, "fee must be positive");
        require(p.tiers.length > 0 && p.downStates.length > 0, "tiers and downStates must not be empty");
        for (uint256 i = 0; i < p.tiers.length; i++) {
            require(p.tiers[i].target > 0 && p.tiers[i].target <= 1e6, "a target must be from 1 to 1,000,000");
            require(p.tiers[i].credit > 0 && p.tiers[i].credit <= p.fee, "a credit must be from 1 to the fee");
        }
        Signals.check(Signals.states(p.maxStepSeconds, p.shortestStateSeconds));
    }

    /// @notice Tells agents that no bill is complete before its period ends.
    function canComplete() external pure returns (bool) {
        return false;
    }

    /// @inheritdoc ITerms
    function evaluate(Input memory input) external pure returns (Bill memory bill) {
        Parameters memory p = abi.decode(input.parameters, (Parameters));
        check(p);
        require(input.series.length == 1, "the only source must be the state");
        Sensor memory sensor = Signals.states(p.maxStepSeconds, p.shortestStateSeconds);
        Signal memory isDown = Signal(Readings.isAnyOf(input.series[0], p.downStates), sensor, input.start, exactly(input.end));
        // One machine cannot have three states in that time.
        isDown.doubtAlternating(0, 0, 3 * p.shortestStateSeconds - 1);
        Range memory down = isDown.secondsWithin(1, 1);

        int256 fee = Calendar.prorated(input, p.fee);
        Range memory credit;
        for (uint256 i = 0; i < p.tiers.length; i++) {
            Range memory isMissed = down.times(1e6).exceeds((1e6 - p.tiers[i].target) * (input.end - input.start));
            credit = credit.max(isMissed.times(Math.min(Calendar.prorated(input, p.tiers[i].credit), fee)));
        }
        bill.add("Service fee", exactly(fee));
        bill.add("Credit for downtime", down.estimate * 1e18 / 1 minutes, "min", credit.times(-1));
    }
}

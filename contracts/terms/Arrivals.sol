// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Range} from "./Ranges.sol";
import {Reading, Readings} from "./Readings.sol";

/// @notice A circle, with its center in units of 1e-7 degrees.
struct Geofence {
    int64 latitude;
    int64 longitude;
    int256 radiusMeters;
}

/// @title Distances to geofences, and the time of a handover
/// @notice Distances are measured on a flat map around the center of a fence. Within the limits of `check`, they are right to 1% at its edge.
library Arrivals {
    int256 private constant HALF_TURN = 180e7;
    int256 private constant HALF_TURN_METERS = 20_015_114;
    int256 private constant PI = 3_141592653589793238;
    /// @dev The distance from a fence beyond which the flat map is not relied on.
    int256 private constant DISTANCE_METERS_MAX = 100_000;

    /// @notice Reverts unless the flat map suits a fence.
    function check(Geofence memory fence) internal pure {
        require(fence.radiusMeters > 0 && fence.radiusMeters <= 10_000, "radiusMeters must be 1 to 10,000");
        require(Math.abs(fence.latitude) <= 80e7, "latitude must be within 80 degrees");
        require(Math.abs(fence.longitude) <= 180e7, "longitude must be within 180 degrees");
    }

    /// @notice Turns positions into the meters that remain to a fence, from 0 inside it up to 100 km. Pass them to `Trips.believed`.
    function distances(Reading[] memory positions, Geofence memory fence) internal pure returns (Reading[] memory result) {
        result = new Reading[](positions.length);
        int256 scale = cosine(fence.latitude);
        for (uint256 i = 0; i < positions.length; i++) setDistance(result, positions, i, distance(positions[i].value(), fence, scale));
    }

    /// @notice Returns the meters that remain from a position to a fence, up to 100 km.
    function distance(int256 position, Geofence memory fence, int256 cosineOfLatitude) internal pure returns (int256) {
        int256 x = east(int64(position), fence.longitude, cosineOfLatitude);
        int256 y = (position >> 64) - fence.latitude;
        return metersBeyond(x * x + y * y, fence.radiusMeters);
    }

    /// @notice Sets the distance of the position at an index, after those of the earlier ones. It marks a repeated position, and marks 0, 0 as
    /// a conflict, because trackers send that if they have no fix.
    function setDistance(Reading[] memory result, Reading[] memory positions, uint256 i, int256 meters) internal pure {
        int256 position = positions[i].value();
        uint256 flags = position == 0 ? Readings.CONFLICT : 0;
        unchecked {
            // A stale position in the fence stays one, whatever comes in between.
            uint256 next = i;
            while (meters == 0 && next > 0 && result[next - 1].value() != 0) next--;
            if (position != 0 && next > 0 && positions[next - 1].value() == position) flags = Readings.REPEATED;
        }
        result[i] = positions[i].withValue(meters).with(flags);
    }

    /// @notice Returns the first time in a period at which a source reports a value, such as a shipment's number at a handover,
    /// or `end + 1` if it does not. Only a reading after the period proves that it has not.
    function firstReport(Reading[] memory series, int256 value, int256 start, int256 end) internal pure returns (Range memory) {
        (int256 earliest, int256 previous) = (end + 1, start + 1);
        for (uint256 i = 0; i < series.length && previous <= end; i++) {
            Reading reading = series[i];
            if (reading.time() <= start) continue;
            if (reading.has(Readings.AFTER_GAP)) earliest = Math.min(earliest, previous);
            previous = reading.time();
            if (reading.value() == value && previous <= end) return Range(Math.min(earliest, previous), previous, previous);
        }
        return Range(Math.min(earliest, previous), end + 1, end + 1);
    }

    /// @notice Returns how far a longitude is east of another on the flat map, whose unit is 1e-7 degrees of latitude.
    function east(int256 longitude, int256 origin, int256 cosineOfLatitude) internal pure returns (int256) {
        return ((3 * HALF_TURN + longitude - origin) % (2 * HALF_TURN) - HALF_TURN) * cosineOfLatitude / 1e18;
    }

    /// @notice Turns a squared distance on the flat map into the meters beyond a radius, from 0 up to 100 km.
    function metersBeyond(int256 squared, int256 radiusMeters) internal pure returns (int256) {
        return Math.clamp(int256(Math.sqrt(uint256(squared))) * HALF_TURN_METERS / HALF_TURN - radiusMeters, 0, DISTANCE_METERS_MAX);
    }

    /// @notice Returns the cosine of a latitude, with 18 decimals.
    /// @dev It sums the Taylor series, because Solady has no trigonometry.
    function cosine(int256 latitude) internal pure returns (int256 sum) {
        (int256 radians, int256 term) = (latitude * PI / HALF_TURN, 1e18);
        for (int256 n = 1; term != 0; n += 2) {
            sum += term;
            term = -Math.sMulWad(term, Math.sMulWad(radians, radians)) / (n * (n + 1));
        }
    }
}

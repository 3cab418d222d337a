// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// @notice One reading in one word. Bits 0 to 7 are flags, 8 to 47 the time, and 128 to 255 the signed value. The others are zero.
type Reading is uint256;

using Readings for Reading global;

/// @title The encoding of readings
library Readings {
    /// @notice Messages may be missing before this reading, because the device skipped a sequence number or rebooted.
    uint256 internal constant AFTER_GAP = 1;
    /// @notice The time is that of a gateway, not the device's own.
    uint256 internal constant GATEWAY_TIME = 2;
    /// @notice The source has another value for the same instant, which is also in the series.
    uint256 internal constant CONFLICT = 4;
    /// @notice This is the declared first value of a meter that has replaced the previous one.
    uint256 internal constant NEW_DEVICE = 8;
    /// @notice A flag that the library sets: in any gap before this reading, the value lies between the previous one and this one.
    uint256 internal constant FORGIVEN = 16;
    /// @notice A flag that the library sets on a distance: its position is exactly the previous one, or in a fence the previous one there.
    uint256 internal constant REPEATED = 32;

    /// @notice Packs a reading. It reverts if a field does not fit.
    function pack(int256 time_, int256 value_, uint256 flags_) internal pure returns (Reading) {
        require(uint256(time_) >> 40 == 0 && int128(value_) == value_ && flags_ < 256, "a reading is out of range");
        return Reading.wrap(uint256(value_ << 128 | time_ << 8) | flags_);
    }

    /// @notice Returns the event time in Unix seconds.
    function time(Reading self) internal pure returns (int256) {
        return int256(Reading.unwrap(self) >> 8 & 0xffffffffff);
    }

    /// @notice Returns a number at the scale of its property, 0 or 1 for a Bool, or the result of `text` or `position`.
    function value(Reading self) internal pure returns (int256) {
        return int256(Reading.unwrap(self)) >> 128;
    }

    /// @notice Returns whether any of the flags is set.
    function has(Reading self, uint256 flags) internal pure returns (bool) {
        return Reading.unwrap(self) & flags != 0;
    }

    /// @notice Returns the reading with further flags set.
    function with(Reading self, uint256 flags) internal pure returns (Reading) {
        return Reading.wrap(Reading.unwrap(self) | flags);
    }

    /// @notice Returns whether readings may be missing between this reading and the next one in its series.
    function hasGapUntil(Reading self, Reading next, int256 maxStepSeconds) internal pure returns (bool) {
        unchecked {
            return has(next, AFTER_GAP) || time(next) - time(self) > maxStepSeconds;
        }
    }

    /// @notice Returns the value that stands for a Text or Bytes, which is the first half of its hash.
    function text(string memory content) internal pure returns (int256) {
        return int256(uint256(keccak256(bytes(content)))) >> 128;
    }

    /// @notice Returns the value that stands for a WGS 84 position in units of 1e-7 degrees.
    function position(int64 latitude, int64 longitude) internal pure returns (int256) {
        return int256(latitude) << 64 | int256(uint256(uint64(longitude)));
    }

    /// @notice Returns the reading with another value.
    function withValue(Reading self, int256 value_) internal pure returns (Reading) {
        return pack(time(self), value_, uint8(Reading.unwrap(self)));
    }

    /// @notice Returns a series that has 1 where `series` has one of the texts, and 0 elsewhere.
    function isAnyOf(Reading[] memory series, string[] memory texts) internal pure returns (Reading[] memory result) {
        int256[] memory values = new int256[](texts.length);
        for (uint256 j = 0; j < texts.length; j++) values[j] = text(texts[j]);
        result = new Reading[](series.length);
        for (uint256 i = 0; i < series.length; i++) {
            (Reading reading, int256 isMatch) = (series[i], 0);
            for (uint256 j = 0; j < values.length; j++) if (value(reading) == values[j]) isMatch = 1;
            result[i] = withValue(reading, isMatch);
        }
    }

    /// @notice Shortens a series in place to at most `length` readings.
    function truncate(Reading[] memory series, uint256 length) internal pure {
        if (length >= series.length) return;
        assembly ("memory-safe") {
            mstore(series, length)
        }
    }
}

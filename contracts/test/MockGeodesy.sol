// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

/// @title The geometry of the mock's Geofence and Colocated triggers
/// @notice Positions are packed as in ISemantics, and distances are in micrometers. They can differ from the precompile's
/// by a few millimeters.
library MockGeodesy {
    int256 internal constant METER = 1e6;
    /// @dev 180 degrees in units of 1e-7 degrees.
    int256 private constant HALF_TURN = 1_800_000_000;
    /// @dev The scale of fixed-point numbers.
    int256 private constant ONE = 1e18;
    int256 private constant PI = 3_141592653589793238;
    /// @dev The semi-major axis of WGS 84, and the square of its eccentricity.
    int256 private constant AXIS = 6_378_137 * METER;
    int256 private constant ECCENTRICITY_SQUARED = 6_694_379_990_140_000;

    struct Point { int256 x; int256 y; }

    /// @notice Returns whether the area is a circle, or a polygon that spans less than 180 degrees of longitude.
    function isValidArea(int256[] memory area, uint32 radiusMeters) internal pure returns (bool) {
        if (area.length == 1 ? radiusMeters == 0 : area.length < 3) return false;
        (int256 west, int256 east) = (0, 0);
        for (uint256 i = 0; i < area.length; i++) {
            if (_abs(area[i] >> 128) > HALF_TURN / 2 || _abs(int128(area[i])) > HALF_TURN) return false;
            int256 x = _offset(area[0], area[i]).x;
            if (x < west) west = x;
            if (x > east) east = x;
        }
        return east - west < HALF_TURN;
    }

    /// @notice Returns the length of the chord between two positions on the WGS 84 ellipsoid.
    function chord(int256 first, int256 second) internal pure returns (int256) {
        (int256[3] memory a, int256[3] memory b) = (_cartesian(first), _cartesian(second));
        return _sqrt((a[0] - b[0]) ** 2 + (a[1] - b[1]) ** 2 + (a[2] - b[2]) ** 2);
    }

    /// @notice Returns whether a position is inside a polygon or on its boundary, by the even-odd rule.
    function contains(int256[] memory polygon, int256 position) internal pure returns (bool inside) {
        for (uint256 i = 0; i < polygon.length; i++) {
            (Point memory a, Point memory b) = _edge(polygon, i, position);
            int256 cross = a.x * b.y - a.y * b.x;
            if (cross == 0 && a.x * b.x + a.y * b.y <= 0) return true;
            if ((a.y > 0) != (b.y > 0) && (cross > 0) == (b.y > a.y)) inside = !inside;
        }
    }

    /// @notice Returns the distance from a position to the nearest edge, at the scale of that position.
    function distanceToEdge(int256[] memory polygon, int256 position) internal pure returns (int256 nearest) {
        Point memory scale = _scale(position);
        nearest = type(int256).max;
        for (uint256 i = 0; i < polygon.length; i++) {
            (Point memory a, Point memory b) = _edge(polygon, i, position);
            (a.x, a.y, b.x, b.y) = (a.x * scale.x / ONE, a.y * scale.y / ONE, b.x * scale.x / ONE, b.y * scale.y / ONE);
            int256 distance = _distanceToSegment(a, Point(b.x - a.x, b.y - a.y));
            if (distance < nearest) nearest = distance;
        }
    }

    /// @dev Returns the distance from the origin to the segment from `start` to `start + step`.
    function _distanceToSegment(Point memory start, Point memory step) private pure returns (int256) {
        (int256 along, int256 length) = (-(start.x * step.x + start.y * step.y), step.x ** 2 + step.y ** 2);
        int256 fraction = along <= 0 ? int256(0) : along >= length ? ONE : along * ONE / length;
        return _sqrt((start.x + step.x * fraction / ONE) ** 2 + (start.y + step.y * fraction / ONE) ** 2);
    }

    /// @dev Returns the ends of an edge, relative to `position`. Longitudes are unwrapped around the first vertex.
    function _edge(int256[] memory polygon, uint256 i, int256 position) private pure returns (Point memory a, Point memory b) {
        Point memory origin = _offset(polygon[0], position);
        (a, b) = (_offset(polygon[0], polygon[i]), _offset(polygon[0], polygon[(i + 1) % polygon.length]));
        (a.x, a.y, b.x, b.y) = (a.x - origin.x, a.y - origin.y, b.x - origin.x, b.y - origin.y);
    }

    /// @dev Returns the eastward and northward offset in units of 1e-7 degrees, the short way around the earth.
    function _offset(int256 from, int256 to) private pure returns (Point memory) {
        int256 east = int256(int128(to)) - int128(from);
        return Point((east + 3 * HALF_TURN) % (2 * HALF_TURN) - HALF_TURN, (to >> 128) - (from >> 128));
    }

    /// @dev Returns the length of 1e-7 degrees of longitude and of latitude at a position, as fixed-point numbers.
    function _scale(int256 position) private pure returns (Point memory) {
        int256 latitude = position >> 128;
        int256 w = _wSquared(latitude);
        int256 normal = AXIS * ONE / _sqrt(w * ONE) * PI / HALF_TURN;
        return Point(normal * _cos(latitude) / ONE, normal * (ONE - ECCENTRICITY_SQUARED) / w);
    }

    function _cartesian(int256 position) private pure returns (int256[3] memory) {
        (int256 latitude, int256 longitude) = (position >> 128, int128(position));
        int256 normal = AXIS * ONE / _sqrt(_wSquared(latitude) * ONE);
        int256 radius = normal * _cos(latitude) / ONE;
        int256 z = normal * (ONE - ECCENTRICITY_SQUARED) / ONE * _sin(latitude) / ONE;
        return [radius * _cos(longitude) / ONE, radius * _sin(longitude) / ONE, z];
    }

    /// @dev Returns 1 - e^2 sin^2(latitude).
    function _wSquared(int256 latitude) private pure returns (int256) {
        return ONE - ECCENTRICITY_SQUARED * _sin(latitude) ** 2 / ONE / ONE;
    }

    function _cos(int256 angle) private pure returns (int256) {
        return _sin(HALF_TURN / 2 - _abs(angle));
    }

    /// @dev Sums the Taylor series for an angle in units of 1e-7 degrees.
    function _sin(int256 angle) private pure returns (int256 sum) {
        int256 x = angle * PI / HALF_TURN;
        int256 term = x;
        for (int256 n = 2; term != 0; n += 2) {
            sum += term;
            term = -term * x / ONE * x / ONE / (n * (n + 1));
        }
    }

    function _sqrt(int256 square) private pure returns (int256 root) {
        root = square;
        for (int256 next = (square + 1) / 2; next < root; next = (next + square / next) / 2) root = next;
    }

    function _abs(int256 value) private pure returns (int256) {
        return value < 0 ? -value : value;
    }
}

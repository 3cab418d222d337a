// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {FixedPointMathLib as Math} from "solady/utils/FixedPointMathLib.sol";
import {Arrivals} from "./Arrivals.sol";
import {Reading} from "./Readings.sol";

/// @notice A corner of a polygon, in units of 1e-7 degrees.
struct Corner {
    int64 latitude;
    int64 longitude;
}

/// @title Geofences of any shape, such as a port or a building site
/// @notice Edges are straight in latitude and longitude, as in GeoJSON. Distances are measured on a flat map around the first corner.
library Polygons {
    /// @notice The most corners. More would use up the gas that a reading brings.
    uint256 internal constant CORNERS_MAX = 24;

    /// @dev A corner on the flat map, and the way from it to the next one.
    struct Edge {
        int256 x;
        int256 y;
        int256 dx;
        int256 dy;
    }

    /// @notice Reverts unless the flat map suits a polygon. The corners can be in either direction.
    function check(Corner[] memory corners) internal pure {
        require(corners.length >= 3 && corners.length <= CORNERS_MAX, "a polygon must have 3 to 24 corners");
        for (uint256 i = 0; i < corners.length; i++) {
            Corner memory corner = corners[i];
            require(Math.abs(corner.latitude) <= 80e7 && Math.abs(corner.longitude) <= 180e7, "a corner must be within 80 and 180 degrees");
            require(Math.dist(corner.latitude, corners[0].latitude) <= 1e7, "each corner must be within 1 degree of latitude of the first");
        }
    }

    /// @notice Turns positions into the meters that remain to a polygon, as `Arrivals.distances` does for a circle.
    function distances(Reading[] memory positions, Corner[] memory corners) internal pure returns (Reading[] memory result) {
        (int256 origin, int256 cosine) = (corners[0].longitude, Arrivals.cosine(corners[0].latitude));
        Edge[] memory edges = new Edge[](corners.length);
        for (uint256 i = 0; i < edges.length; i++) (edges[i].x, edges[i].y) = (Arrivals.east(corners[i].longitude, origin, cosine), corners[i].latitude);
        for (uint256 i = 0; i < edges.length; i++) {
            (Edge memory edge, Edge memory next) = (edges[i], edges[(i + 1) % edges.length]);
            (edge.dx, edge.dy) = (next.x - edge.x, next.y - edge.y);
        }
        result = new Reading[](positions.length);
        for (uint256 i = 0; i < positions.length; i++) {
            int256 value = positions[i].value();
            value = _squaredDistance(edges, Arrivals.east(int64(value), origin, cosine), int32(value >> 64));
            Arrivals.setDistance(result, positions, i, Arrivals.metersBeyond(value, 0));
        }
    }

    /// @dev A point is inside if a ray to the east crosses an odd number of edges. Coordinates have 33 bits, so nothing overflows.
    function _squaredDistance(Edge[] memory edges, int256 east, int256 north) private pure returns (int256 least) {
        least = type(int256).max;
        bool isInside;
        unchecked {
            for (uint256 i = 0; i < edges.length; i++) {
                Edge memory edge = edges[i];
                (int256 x, int256 y) = (east - edge.x, north - edge.y);
                (int256 along, int256 across) = (x * edge.dx + y * edge.dy, y * edge.dx - x * edge.dy);
                if ((y < 0) != (y < edge.dy) && (across > 0) == (edge.dy > 0)) isInside = !isInside;
                int256 squared = edge.dx * edge.dx + edge.dy * edge.dy;
                // The far end of an edge is the start of the next one.
                squared = along > 0 && along < squared ? across * across / squared : x * x + y * y;
                if (squared < least) least = squared;
            }
        }
        if (isInside) return 0;
    }
}

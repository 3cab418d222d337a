// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {ISemantics} from "../ISemantics.sol";
import {IThings} from "../IThings.sol";
import {MessageClient} from "../MessageClient.sol";
import {Arrivals, Geofence} from "../terms/Arrivals.sol";

/// @title Pays a supplier when a container meets the retailer
/// @notice They have met if their signed positions are at most 50 meters and a minute apart. The contract keeps the positions of both,
/// so it finds a meeting in whatever order they arrive. A withheld position can only delay the payment.
contract PayOnArrival is MessageClient {
    struct Fix {
        int64 latitude;
        int64 longitude;
        uint64 timeMs;
    }

    uint64 private constant MINUTE_MS = 60_000;

    address public immutable BUYER = msg.sender;
    address public immutable SUPPLIER;
    bytes32 public immutable CONTAINER;
    bytes32 public immutable RETAILER;
    /// @notice The Unix second after which the buyer can take the money back.
    uint64 public immutable END;
    uint256[2] public triggers;
    bool public isPaid;
    uint64 private _startMs;
    mapping(bytes32 device => mapping(uint64 minute => Fix[])) private _fixes;

    event Paid(uint64 meetingMs, uint256 amount);

    /// @dev The value sent is the price.
    constructor(address supplier, bytes32 container, bytes32 retailer, uint64 end) payable {
        SUPPLIER = supplier;
        CONTAINER = container;
        RETAILER = retailer;
        END = end;
    }

    /// @notice Starts to watch both devices, whose owners must have granted that. The value sent pays for the triggers.
    function start(bytes32 mappingId) external payable {
        require(msg.sender == BUYER && _startMs == 0, "only the buyer starts, and only once");
        _startMs = uint64(block.timestamp) * 1000;
        triggers[0] = _watchMessages(CONTAINER, mappingId, IThings.TrustLevel.Device, msg.value);
        triggers[1] = _watchMessages(RETAILER, mappingId, IThings.TrustLevel.Device, 0);
    }

    /// @notice Returns what is left to the buyer, after the payment or once the end has passed and all positions have been handled.
    function close() external {
        for (uint256 i = 0; i < triggers.length && _startMs != 0; i++) {
            IThings.DeliveryState memory delivery = TRIGGERS.deliveryOf(triggers[i]);
            require(isPaid || delivery.queued + delivery.blocked == 0, "a position is still to be handled");
            _deleteTrigger(triggers[i]);
        }
        // forge-lint: disable-next-line(block-timestamp)
        require(isPaid || block.timestamp > END, "the container may still arrive");
        _withdrawTriggerFunds(BUYER);
        _sendMoney(BUYER);
    }

    function _onMessage(uint256, ISemantics.DecodedMessage calldata message) internal override {
        for (uint256 i = 0; i < message.values.length && !isPaid; i++) {
            ISemantics.Observation calldata value = message.values[i];
            if (value.kind != ISemantics.ValueKind.Position || value.timeMs < _startMs) continue;
            Fix memory fix = Fix({latitude: int64(value.number >> 128), longitude: int64(value.number), timeMs: value.timeMs});
            _fixes[message.thing][fix.timeMs / MINUTE_MS].push(fix);
            if (_meets(fix, message.thing == CONTAINER ? RETAILER : CONTAINER)) {
                isPaid = true;
                emit Paid(fix.timeMs, address(this).balance);
                _sendMoney(SUPPLIER);
            }
        }
    }

    function _meets(Fix memory fix, bytes32 other) private view returns (bool) {
        Geofence memory around = Geofence({latitude: fix.latitude, longitude: fix.longitude, radiusMeters: 50});
        int256 scale = Arrivals.cosine(fix.latitude);
        for (uint64 minute = fix.timeMs / MINUTE_MS - 1; minute <= fix.timeMs / MINUTE_MS + 1; minute++) {
            Fix[] storage candidates = _fixes[other][minute];
            for (uint256 i = 0; i < candidates.length; i++) {
                Fix memory candidate = candidates[i];
                if (candidate.timeMs + MINUTE_MS < fix.timeMs || fix.timeMs + MINUTE_MS < candidate.timeMs) continue;
                int256 position = int256(candidate.latitude) << 64 | int256(uint256(uint64(candidate.longitude)));
                if (Arrivals.distance(position, around, scale) == 0) return true;
            }
        }
        return false;
    }

    function _sendMoney(address to) private {
        (bool isSent,) = to.call{value: address(this).balance}("");
        require(isSent, "the payment has failed");
    }
}

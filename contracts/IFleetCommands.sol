// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";
import {IThings} from "./IThings.sol";

/// @title Commands to many devices, a part of the Things precompile
/// @notice A fleet command is one request that lists instances of a fleet, or tags of a private stream. Each device has its own outcome,
/// which one gateway attests. The request succeeds, with an empty result, only if every device has confirmed. Otherwise it fails with the
/// code of the outcome that all devices share, or with 1 (unknown) if they differ. It expires and is canceled like any other request.
interface IFleetCommands is IPrecompile {
    /// @notice The progress of the command to one device. Claimed: a gateway has taken custody. The later members are outcomes. After
    /// Refused, Replaced and NotSent, the device has not executed the command. After Unknown and HandedOver, it may have.
    enum DeviceStatus { Pending, Claimed, Unknown, Confirmed, Refused, Replaced, NotSent, HandedOver }

    /// @notice The reason for InvalidFleetCommand.
    enum FleetCommandFault {
        /// It must use WriteProperty or InvokeAction, Gateway aggregation and no mapping.
        UnsupportedRequest,
        /// It must list at least one device, and none twice.
        DeviceList,
        /// The request is not a fleet command; use statusOf, queue and report.
        SingleRequest,
        /// Each device has its own outcome; use updateDevices.
        WholeRequest,
        /// An update must have the index of a listed device, and a status other than Pending.
        MalformedUpdate
    }

    /// @param index The position of the device in the command's list.
    struct DeviceUpdate { uint16 index; DeviceStatus status; }

    /// @notice The number of devices with each outcome. `open` counts those that have none yet.
    struct CommandSummary { uint16 open; uint16 unknown; uint16 confirmed; uint16 refused; uint16 replaced; uint16 notSent; uint16 handedOver; }

    /// @param updates The updates that have taken effect.
    event DevicesUpdated(uint256 indexed requestId, address indexed gateway, DeviceUpdate[] updates);

    /// @notice The fleet command is invalid. {fault}.
    error InvalidFleetCommand(FleetCommandFault fault);
    /// @notice Device {device} does not belong to the fleet or private stream of the command.
    error ForeignDevice(bytes32 device);

    /// @notice Creates a request that commands up to 1,024 devices. It is paid for like IThings.request.
    /// @param command Its `thing` is a fleet or a private stream. The caller needs a grant on each instance or its fleet, or on the stream.
    /// @param devices Instances or tags. The tag of a single private thing is its stream.
    function commandFleet(IThings.Request calldata command, bytes32[] calldata devices) external payable returns (uint256 requestId);
    /// @notice Claims devices or reports their outcomes. Only the request's gateways can call this. A device is claimed once and gets one
    /// outcome, and further updates are skipped. The last outcome settles the request.
    function updateDevices(uint256 requestId, DeviceUpdate[] calldata updates) external;
    /// @notice Returns the devices and the status of each. Once the request has expired or is canceled, those without an outcome are Unknown.
    function devicesOf(uint256 requestId) external view returns (bytes32[] memory devices, DeviceStatus[] memory statuses);
    function summaryOf(uint256 requestId) external view returns (CommandSummary memory);
}

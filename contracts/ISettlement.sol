// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";

/// @title Deadlines and holds, which are part of the Things precompile at 0x0000000000000000000000000000000000007101
/// @notice What the Agreements contract cannot do by itself. Only that contract can call startDeadline and setHold.
/// docs/specification/deadlines-and-holds.md specifies these functions.
interface ISettlement is IPrecompile {
    /// @notice A device of a private fleet, and the time for which a list shares it.
    /// @param from The first shared Unix second, or zero for the start of the hold.
    /// @param until The last shared Unix second, or zero for the end of the hold.
    struct ListedDevice { bytes32 tag; uint64 from; uint64 until; }

    /// @notice Emitted for each member that a hold lets read, other than the owner's.
    event HoldSet(bytes32 indexed stream, uint32 indexed member, uint256 id, bytes32 device, uint64 fromTime, uint64 toTime);
    event HoldReleased(bytes32 indexed stream, uint256 id, bytes32 device);

    /// @notice An open agreement holds readings of stream {stream}; try again after it has settled.
    error UnderAgreement(bytes32 stream);
    /// @notice A list needs a private fleet and up to 256 stored pages, each with 1 to 256 devices. All tags must ascend.
    error InvalidDeviceList();

    /// @notice Starts a deadline, and keeps blocks coming until it has passed. Halts of the chain do not count.
    /// @param duration The length in seconds. Zero counts as one.
    /// @return deadline A value of the chain's uptime, not a Unix time. It is never zero, and fits in 40 bits.
    function startDeadline(uint32 duration) external returns (uint64 deadline);
    /// @notice Returns whether validators with more than a third of the power have proposed a block at or after a deadline.
    function hasPassed(uint64 deadline) external view returns (bool);
    /// @notice Keeps a private device's batches from being erased, and lets the members of some accounts read them. This replaces the hold
    /// with the same id, stream and device. It never fails because of other holds, or because the stream is retired.
    /// @param id From version 4 on, its upper 32 bits are no part of the ID, but a margin in seconds. The margin is kept from erasure on each
    /// side of the held time, but of the readings outside that time, the readers get only the nearest. Of a whole fleet, they get the margin.
    /// @param device The tag of a device, or zero for the whole stream. With a margin, it can be the ID of a list, which replaces any other list with this id.
    /// @param fromTime The start of the held time, in Unix seconds.
    /// @param toTime The first second after the held time. The hold itself lasts until it is released.
    /// @param readers Up to 8 accounts, of which those without a member or of an expelled one are skipped. An empty list or time span releases the hold.
    function setHold(uint256 id, bytes32 stream, bytes32 device, uint64 fromTime, uint64 toTime, address[] calldata readers) external;

    /// @notice Stores pages of devices, and a list of pages that an offer can share with one entry. Anyone can call this, and a list
    /// grants nothing by itself. It needs version 4.
    /// @param newPages The pages that the stream lacks. A long list needs several calls, of which only the last names its `pages`.
    /// @param pages The hashes of the list's pages.
    /// @return list The ID of the list, which starts with the six bytes "listed".
    function defineDeviceList(bytes32 stream, ListedDevice[][] calldata newPages, bytes32[] calldata pages) external returns (bytes32 list);
    /// @notice Returns whether two lists exist, and `outer` shares each device of `inner` for all of its time. It returns false if the
    /// pages in which they differ have more than 1,024 devices. It needs version 4.
    function coversDevices(bytes32 stream, bytes32 outer, bytes32 inner) external view returns (bool);
}

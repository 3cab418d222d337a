// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IContractDatabase} from "./IContractDatabase.sol";

/// @title Base contract for storing data in the Contract Database
/// @notice The data belongs to a database rather than to the contract, so a new version of the contract can take it
/// over. Inherit from this contract, pass the database of the previous version (or 0 to open a new one), and read and
/// write values by table and key.
///
/// Behind a proxy, the constructor only affects the implementation, so call `_openDatabase` in the initializer. A proxy
/// keeps its address and therefore its database. Upgrading its implementation needs no `handOver`.
abstract contract DatabaseClient {
    IContractDatabase internal constant DATABASE = IContractDatabase(0x0000000000000000000000000000000000007102);
    bytes32 private constant SALT = "DatabaseClient";

    /// @dev The database that the constructor opened or inherited.
    bytes32 private immutable _initialDatabase;
    /// @dev The only address that may use `_initialDatabase`, or 0 if any address that runs this code may use it.
    address private immutable _boundTo;
    /// @notice The account that may hand the database over to the next version.
    address public immutable upgrader;

    event HandedOver(address indexed successor);

    error NotUpgrader(address caller);
    /// @notice The successor is not a contract, or was not deployed for this database.
    error InvalidSuccessor(address next);

    modifier onlyUpgrader() {
        if (msg.sender != upgrader) revert NotUpgrader(msg.sender);
        _;
    }

    /// @param inherited The database of the previous version, or 0 to open a new one. The previous version must call
    /// `handOver` before this one can write.
    /// @param upgrader_ The account that may call `handOver` on this contract.
    constructor(bytes32 inherited, address upgrader_) {
        upgrader = upgrader_;
        if (inherited != 0 && DATABASE.ownerOf(inherited) == address(0)) revert IContractDatabase.UnknownDatabase(inherited);
        _boundTo = inherited == 0 ? address(this) : address(0);
        _initialDatabase = inherited == 0 ? DATABASE.open(SALT) : inherited;
    }

    /// @notice Opens the database of a proxy. Call it in the initializer, because the constructor does not run for the
    /// proxy.
    function _openDatabase() internal {
        DATABASE.open(SALT);
    }

    /// @notice Returns the database that this contract shares with its previous versions.
    function database() public view returns (bytes32) {
        return _boundTo == address(this) || _boundTo == address(0) ? _initialDatabase : keccak256(abi.encode(address(this), SALT));
    }

    /// @notice Transfers the database to the next version, which must have been deployed for it. All previous writers
    /// lose their access. The next version can transfer the database back in the same way.
    function handOver(address next) external onlyUpgrader {
        (bool success, bytes memory returned) = next.staticcall(abi.encodeCall(this.database, ()));
        bool sameDatabase = success && returned.length == 32 && bytes32(returned) == database();
        if (!sameDatabase || next == address(this)) revert InvalidSuccessor(next);
        DATABASE.offer(database(), next);
        DatabaseClient(next).takeOver();
        emit HandedOver(next);
    }

    /// @notice Accepts the database. Reverts unless it has been offered to this contract.
    function takeOver() external {
        DATABASE.accept(database());
        _onTakeOver();
    }

    /// @dev Called after the previous version has handed over its database. Override it to declare new tables.
    function _onTakeOver() internal virtual {}

    /// @notice Returns whether this contract owns the database and may therefore write to it.
    function isActive() public view returns (bool) {
        return DATABASE.ownerOf(database()) == address(this);
    }

    /// @notice Returns the version that currently owns the database, or 0 if this contract owns it.
    function successor() public view returns (address owner) {
        owner = DATABASE.ownerOf(database());
        if (owner == address(this)) return address(0);
    }

    // Records. The derived contract encodes and decodes the values, so they can have any ABI-encodable type.

    function _put(bytes32 table, bytes32 key, bytes memory value) internal {
        DATABASE.put(database(), table, key, value);
    }

    function _get(bytes32 table, bytes32 key) internal view returns (bytes memory) {
        return DATABASE.get(database(), table, key);
    }

    function _exists(bytes32 table, bytes32 key) internal view returns (bool) {
        return DATABASE.exists(database(), table, key);
    }

    function _remove(bytes32 table, bytes32 key) internal {
        DATABASE.remove(database(), table, key);
    }

    function _count(bytes32 table) internal view returns (uint256) {
        return DATABASE.count(database(), table);
    }

    /// @return keys The keys, in insertion order.
    /// @return next The cursor of the next page, or 0 after the last page.
    function _scan(bytes32 table, uint256 cursor, uint256 limit) internal view returns (bytes32[] memory keys, uint256 next) {
        return DATABASE.scan(database(), table, cursor, limit);
    }

    // Numbers. Values of up to 27 bytes are stored inline in their slot, so numbers below 2**216 cost the least gas.

    function _putUint(bytes32 table, bytes32 key, uint256 value) internal {
        DATABASE.put(database(), table, key, value < 1 << 216 ? abi.encodePacked(uint216(value)) : abi.encodePacked(value));
    }

    /// @notice Returns the number stored under `key`, or 0 if the key does not exist.
    function _getUint(bytes32 table, bytes32 key) internal view returns (uint256) {
        bytes32[] memory keys = new bytes32[](1);
        keys[0] = key;
        bytes memory value = DATABASE.getMany(database(), table, keys)[0];
        return value.length == 0 ? 0 : uint256(bytes32(value)) >> (256 - 8 * value.length);
    }

    // Time series

    function _append(bytes32 series, uint64 timeMs, bytes memory value) internal {
        DATABASE.append(database(), series, timeMs, value);
    }

    function _latest(bytes32 series) internal view returns (uint64 timeMs, bytes memory value) {
        return DATABASE.latestEntry(database(), series);
    }
}

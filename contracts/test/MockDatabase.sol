// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IContractDatabase} from "../IContractDatabase.sol";
import {IPrecompile} from "../IPrecompile.sol";
import {MockStorage} from "./MockStorage.sol";

/// @title A mock of the Contract Database precompile
/// @notice PervadeTest installs it at the precompile's address. It returns, reverts and logs like the precompile, which
/// a differential test with random programs verifies. Gas costs and series cursors differ. The functions for slots,
/// providers, proofs and fetching revert with NotMocked.
contract MockDatabase is MockStorage {
    uint256 private constant PAGE_ENTRIES_MAX = 256;
    uint256 private constant VALUE_BYTES_MAX = 24 * 1024;
    uint64 private constant TIME_MAX = (1 << 48) - 1;

    struct Writer { address account; bytes32 table; }

    struct Database { address owner; address offeredTo; IContractDatabase.Events events; Writer[] writers; }

    struct Table {
        /// @dev The key of each row, indexed by row number minus one.
        bytes32[] keys;
        mapping(bytes32 key => uint256) numbers;
        mapping(bytes32 key => bytes) values;
        uint256 count;
        bool keyed;
        string columns;
        IContractDatabase.Index[] indexes;
    }

    struct Entry { uint64 timeMs; bytes value; }

    mapping(bytes32 database => Database) private databases;
    mapping(bytes32 database => mapping(bytes32 name => Table)) private tables;
    mapping(bytes32 database => mapping(bytes32 name => Entry[])) private allSeries;

    /// @notice The precompile has this function, but the mock does not implement it.
    error NotMocked(bytes4 selector);

    // Databases

    function open(bytes32 salt) external returns (bytes32 database) {
        database = keccak256(abi.encode(msg.sender, salt));
        if (databases[database].owner != address(0)) revert IContractDatabase.AlreadyOpen(database);
        databases[database].owner = msg.sender;
        emit IContractDatabase.OwnerSet(database, msg.sender);
    }

    function ownerOf(bytes32 database) external view returns (address) {
        return databases[database].owner;
    }

    function offer(bytes32 database, address to) external {
        _owned(database).offeredTo = to;
        emit IContractDatabase.Offered(database, to);
    }

    function accept(bytes32 database) external {
        Database storage found = _open(database);
        if (found.offeredTo == address(0) || found.offeredTo != msg.sender) revert IPrecompile.NotAuthorized(msg.sender);
        (found.owner, found.offeredTo) = (msg.sender, address(0));
        delete found.writers;
        emit IContractDatabase.OwnerSet(database, msg.sender);
    }

    function setEvents(bytes32 database, IContractDatabase.Events events) external {
        _owned(database).events = events;
        emit IContractDatabase.EventsSet(database, events);
    }

    function setWriter(bytes32 database, bytes32 table, address account, bool writes) external {
        Writer[] storage list = _owned(database).writers;
        uint256 position = _writerPosition(list, table, account);
        if (writes && position == list.length) list.push(Writer(account, table));
        if (!writes && position < list.length) {
            list[position] = list[list.length - 1];
            list.pop();
        }
        emit IContractDatabase.WriterSet(database, table, account, writes);
    }

    function canWrite(bytes32 database, bytes32 table, address account) public view returns (bool) {
        Database storage found = databases[database];
        if (found.owner == address(0)) return false;
        return found.owner == account || _writerPosition(found.writers, table, account) < found.writers.length;
    }

    function writers(bytes32 database, uint256 cursor, uint256 limit)
        external
        view
        returns (address[] memory accounts, bytes32[] memory names, uint256 next)
    {
        Writer[] storage list = _open(database).writers;
        uint256 count_ = cursor < list.length ? _min(list.length - cursor, _pageSize(limit)) : 0;
        (accounts, names) = (new address[](count_), new bytes32[](count_));
        for (uint256 i = 0; i < count_; i++) {
            (accounts[i], names[i]) = (list[cursor + i].account, list[cursor + i].table);
        }
        next = cursor + count_ < list.length ? cursor + count_ : 0;
    }

    // Tables

    function declare(bytes32 database, bytes32 table, string calldata columns, IContractDatabase.Index[] calldata indexes) external {
        _owned(database);
        if (bytes(columns).length > 1024) revert IPrecompile.LimitExceeded(IPrecompile.Limit.ColumnsBytes, 1024);
        if (indexes.length > 8) revert IPrecompile.LimitExceeded(IPrecompile.Limit.Indexes, 8);
        Table storage found = tables[database][table];
        if (found.keys.length > 0) revert IContractDatabase.TableInUse(table);
        delete found.indexes;
        for (uint256 i = indexes.length; i > 0; i--) {
            IContractDatabase.Index calldata index = indexes[i - 1];
            _checkField(index.offset, index.length);
            bool isLong = index.kind == IContractDatabase.IndexKind.Sorted && index.length > 8;
            if (isLong) revert IPrecompile.LimitExceeded(IPrecompile.Limit.SortedIndexBytes, 8);
        }
        for (uint256 i = 0; i < indexes.length; i++) found.indexes.push(indexes[i]);
        found.columns = columns;
        emit IContractDatabase.Declared(database, table, columns);
    }

    function columnsOf(bytes32 database, bytes32 table) external view returns (string memory, IContractDatabase.Index[] memory) {
        return (tables[database][table].columns, tables[database][table].indexes);
    }

    function add(bytes32 database, bytes32 table, bytes calldata value) external returns (bytes32 key) {
        _writable(database, table);
        key = bytes32(tables[database][table].keys.length + 1);
        _insert(database, table, key, value, false);
        _emitWritten(database, table, key, value);
    }

    function put(bytes32 database, bytes32 table, bytes32 key, bytes calldata value) external {
        _writable(database, table);
        _put(database, table, key, value);
    }

    function putMany(bytes32 database, bytes32 table, bytes32[] calldata keys, bytes[] calldata values) external {
        _writable(database, table);
        if (keys.length != values.length) revert IPrecompile.LengthMismatch(keys.length, values.length);
        if (keys.length > 128) revert IPrecompile.LimitExceeded(IPrecompile.Limit.BatchItems, 128);
        for (uint256 i = 0; i < keys.length; i++) _put(database, table, keys[i], values[i]);
    }

    function get(bytes32 database, bytes32 table, bytes32 key) external view returns (bytes memory) {
        return tables[database][table].values[_existing(database, table, key)];
    }

    function getMany(bytes32 database, bytes32 table, bytes32[] calldata keys) external view returns (bytes[] memory values) {
        if (keys.length > 256) revert IPrecompile.LimitExceeded(IPrecompile.Limit.BatchItems, 256);
        values = new bytes[](keys.length);
        for (uint256 i = 0; i < keys.length; i++) values[i] = tables[database][table].values[keys[i]];
    }

    function exists(bytes32 database, bytes32 table, bytes32 key) external view returns (bool) {
        return tables[database][table].numbers[key] != 0;
    }

    function remove(bytes32 database, bytes32 table, bytes32 key) external {
        _writable(database, table);
        Table storage found = tables[database][table];
        uint256 number = found.numbers[_existing(database, table, key)];
        delete found.keys[number - 1];
        delete found.numbers[key];
        delete found.values[key];
        found.count--;
        if (databases[database].events != IContractDatabase.Events.None) emit IContractDatabase.Removed(database, table, key);
    }

    function count(bytes32 database, bytes32 table) external view returns (uint256) {
        return tables[database][table].count;
    }

    function field(bytes32 database, bytes32 table, bytes32 key, uint256 offset, uint256 length) external view returns (uint256) {
        _checkField(offset, length);
        return _field(tables[database][table].values[_existing(database, table, key)], offset, length);
    }

    function setField(bytes32 database, bytes32 table, bytes32 key, uint256 offset, uint256 length, uint256 value) external {
        _checkField(offset, length);
        _writable(database, table);
        bytes memory changed = tables[database][table].values[_existing(database, table, key)];
        _field(changed, offset, length);
        for (uint256 i = 0; i < length; i++) changed[offset + i] = bytes1(uint8(value >> (8 * (length - 1 - i))));
        _overwrite(database, table, key, changed);
        IContractDatabase.Events events = databases[database].events;
        if (events == IContractDatabase.Events.Keys) emit IContractDatabase.Changed(database, table, key);
        if (events == IContractDatabase.Events.Values) {
            emit IContractDatabase.FieldWritten(database, table, key, offset, length, value);
        }
    }

    function scan(bytes32 database, bytes32 table, uint256 cursor, uint256 limit) public view returns (bytes32[] memory keys, uint256 next) {
        return _page(tables[database][table], cursor, limit, false);
    }

    function rows(bytes32 database, bytes32 table, uint256 cursor, uint256 limit, bool newestFirst)
        external
        view
        returns (bytes32[] memory keys, bytes[] memory values, uint256 next)
    {
        (keys, next) = _page(tables[database][table], cursor, limit, newestFirst);
        values = _valuesOf(tables[database][table], keys);
    }

    function column(bytes32 database, bytes32 table, uint256 offset, uint256 length, uint256 cursor, uint256 limit)
        external
        view
        returns (bytes memory fields, uint256 next)
    {
        _checkField(offset, length);
        bytes32[] memory keys;
        (keys, next) = _page(tables[database][table], cursor, limit, false);
        for (uint256 i = 0; i < keys.length; i++) {
            uint256 value = _field(tables[database][table].values[keys[i]], offset, length);
            for (uint256 position = length; position > 0; position--) fields = abi.encodePacked(fields, uint8(value >> (8 * (position - 1))));
        }
    }

    function find(
        bytes32 database,
        bytes32 table,
        uint8 index,
        uint256 from,
        uint256 to,
        uint256 cursor,
        uint256 limit,
        bool newestFirst
    ) external view returns (bytes32[] memory keys, bytes[] memory values, uint256 next) {
        Table storage found = tables[database][table];
        if (index >= found.indexes.length) revert IContractDatabase.UnknownIndex(index);
        bool isSorted = found.indexes[index].kind == IContractDatabase.IndexKind.Sorted;
        if (!isSorted && from != to) revert IContractDatabase.IndexNotSorted(index);
        uint256[] memory ordered = _ordered(found, found.indexes[index], from, to, newestFirst);
        (keys, next) = _after(found, ordered, cursor, limit, isSorted, newestFirst);
        values = _valuesOf(found, keys);
    }

    // Time series

    function append(bytes32 database, bytes32 series, uint64 timeMs, bytes calldata value) external {
        _writable(database, series);
        _append(database, series, timeMs, value);
        _emitAppended(database, series, timeMs, value);
    }

    function appendMany(bytes32 database, bytes32 series, uint64[] calldata timesMs, bytes[] calldata values) external {
        _writable(database, series);
        if (timesMs.length != values.length) revert IPrecompile.LengthMismatch(timesMs.length, values.length);
        if (values.length > 128) revert IPrecompile.LimitExceeded(IPrecompile.Limit.BatchItems, 128);
        for (uint256 i = 0; i < values.length; i++) _append(database, series, timesMs[i], values[i]);
        for (uint256 i = 0; i < values.length; i++) _emitAppended(database, series, timesMs[i], values[i]);
    }

    function correct(bytes32 database, bytes32 series, uint64 timeMs, uint256 position, bytes calldata value) external {
        _writable(database, series);
        Entry storage entry = allSeries[database][series][_entry(allSeries[database][series], timeMs, position)];
        if (value.length > VALUE_BYTES_MAX) revert IPrecompile.LimitExceeded(IPrecompile.Limit.ValueBytes, VALUE_BYTES_MAX);
        entry.value = value;
        IContractDatabase.Events events = databases[database].events;
        if (events == IContractDatabase.Events.Keys) emit IContractDatabase.Changed(database, series, bytes32(uint256(timeMs)));
        if (events == IContractDatabase.Events.Values) emit IContractDatabase.Corrected(database, series, timeMs, position, value);
    }

    function removeEntry(bytes32 database, bytes32 series, uint64 timeMs, uint256 position) external {
        _writable(database, series);
        Entry[] storage entries = allSeries[database][series];
        _drop(entries, _entry(entries, timeMs, position), 1);
        if (databases[database].events == IContractDatabase.Events.None) return;
        emit IContractDatabase.EntryRemoved(database, series, timeMs, position);
    }

    function range(bytes32 database, bytes32 series, uint64 fromMs, uint64 toMs, uint256 cursor, uint256 limit, bool newestFirst)
        external
        view
        returns (uint64[] memory timesMs, bytes[] memory values, uint256 next)
    {
        Entry[] storage entries = allSeries[database][series];
        (uint256 first, uint256 end) = (_after(entries, fromMs, false), _after(entries, toMs, true));
        // A cursor is the 1-based position of the next entry.
        if (cursor != 0) (first, end) = newestFirst ? (first, _min(end, cursor)) : (cursor - 1, end);
        uint256 found = first < end ? _min(end - first, _pageSize(limit)) : 0;
        (timesMs, values) = (new uint64[](found), new bytes[](found));
        for (uint256 i = 0; i < found; i++) {
            Entry storage entry = entries[newestFirst ? end - 1 - i : first + i];
            (timesMs[i], values[i]) = (entry.timeMs, entry.value);
        }
        if (first + found < end) next = newestFirst ? end - found : first + found + 1;
    }

    function latestEntry(bytes32 database, bytes32 series) external view returns (uint64 timeMs, bytes memory value) {
        Entry[] storage entries = allSeries[database][series];
        if (entries.length == 0) revert IPrecompile.NoValue();
        return (entries[entries.length - 1].timeMs, entries[entries.length - 1].value);
    }

    function trim(bytes32 database, bytes32 series, uint64 beforeMs, uint256 limit) external returns (uint256 removed) {
        _writable(database, series);
        Entry[] storage entries = allSeries[database][series];
        removed = _min(_after(entries, beforeMs, false), limit);
        if (removed == 0) return 0;
        _drop(entries, 0, removed);
        if (databases[database].events == IContractDatabase.Events.None) return removed;
        emit IContractDatabase.Trimmed(database, series, removed);
    }

    fallback() external {
        revert NotMocked(msg.sig);
    }

    // Access control

    function _open(bytes32 database) private view returns (Database storage found) {
        found = databases[database];
        if (found.owner == address(0)) revert IContractDatabase.UnknownDatabase(database);
    }

    function _owned(bytes32 database) private view returns (Database storage found) {
        found = _open(database);
        if (found.owner != msg.sender) revert IPrecompile.NotAuthorized(msg.sender);
    }

    function _writable(bytes32 database, bytes32 table) private view {
        _open(database);
        if (!canWrite(database, table, msg.sender)) revert IPrecompile.NotAuthorized(msg.sender);
    }

    function _writerPosition(Writer[] storage list, bytes32 table, address account) private view returns (uint256 position) {
        while (position < list.length && (list[position].table != table || list[position].account != account)) position++;
    }

    // Rows

    function _existing(bytes32 database, bytes32 table, bytes32 key) private view returns (bytes32) {
        if (tables[database][table].numbers[key] == 0) revert IPrecompile.NoValue();
        return key;
    }

    function _put(bytes32 database, bytes32 table, bytes32 key, bytes calldata value) private {
        if (tables[database][table].numbers[key] == 0) _insert(database, table, key, value, true);
        else _overwrite(database, table, key, value);
        _emitWritten(database, table, key, value);
    }

    function _insert(bytes32 database, bytes32 table, bytes32 key, bytes memory value, bool keyed) private {
        Table storage found = tables[database][table];
        if (found.keys.length > 0 && found.keyed != keyed) revert IContractDatabase.KeyModeMismatch(table);
        _checkIndexes(found, key, value, false);
        if (value.length > VALUE_BYTES_MAX) revert IPrecompile.LimitExceeded(IPrecompile.Limit.ValueBytes, VALUE_BYTES_MAX);
        found.keyed = keyed;
        found.keys.push(key);
        (found.numbers[key], found.values[key]) = (found.keys.length, value);
        found.count++;
    }

    function _overwrite(bytes32 database, bytes32 table, bytes32 key, bytes memory value) private {
        Table storage found = tables[database][table];
        _checkIndexes(found, key, value, true);
        if (value.length > VALUE_BYTES_MAX) revert IPrecompile.LimitExceeded(IPrecompile.Limit.ValueBytes, VALUE_BYTES_MAX);
        found.values[key] = value;
    }

    /// @dev Reverts unless the value contains every indexed field and violates no unique index.
    function _checkIndexes(Table storage found, bytes32 key, bytes memory value, bool rowExists) private view {
        for (uint256 i = 0; i < found.indexes.length; i++) {
            IContractDatabase.Index memory index = found.indexes[i];
            uint256 next = _field(value, index.offset, index.length);
            if (index.kind != IContractDatabase.IndexKind.Unique) continue;
            if (rowExists && next == _field(found.values[key], index.offset, index.length)) continue;
            for (uint256 number = 1; number <= found.keys.length; number++) {
                if (!_rowExists(found, number)) continue;
                bytes32 other = found.keys[number - 1];
                bool same = _field(found.values[other], index.offset, index.length) == next;
                if (same) revert IContractDatabase.NotUnique(uint8(i));
            }
        }
    }

    function _rowExists(Table storage found, uint256 number) private view returns (bool) {
        return found.numbers[found.keys[number - 1]] == number;
    }

    function _checkField(uint256 offset, uint256 length) private pure {
        if (length == 0 || length > 32) revert IContractDatabase.InvalidField(offset, length);
    }

    function _field(bytes memory value, uint256 offset, uint256 length) private pure returns (uint256 number) {
        if (offset >= value.length || length > value.length - offset) revert IContractDatabase.InvalidField(offset, length);
        for (uint256 i = 0; i < length; i++) number = (number << 8) | uint8(value[offset + i]);
    }

    // Pages

    function _page(Table storage found, uint256 cursor, uint256 limit, bool newestFirst)
        private
        view
        returns (bytes32[] memory keys, uint256 next)
    {
        keys = new bytes32[](_min(found.count, _pageSize(limit)));
        uint256 listed = 0;
        uint256 last = found.keys.length;
        if (cursor > type(uint64).max) return (new bytes32[](0), 0);
        uint256 number = cursor != 0 ? (newestFirst ? _min(cursor, last) : cursor) : (newestFirst ? last : 1);
        for (; number >= 1 && number <= last; number = newestFirst ? number - 1 : number + 1) {
            if (!_rowExists(found, number)) continue;
            if (listed == _pageSize(limit)) return (keys, number);
            keys[listed++] = found.keys[number - 1];
        }
        _shorten(keys, listed);
    }

    /// @dev Returns the rows whose indexed value is in `from..=to`, ordered by value and then by row number.
    function _ordered(Table storage found, IContractDatabase.Index storage index, uint256 from, uint256 to, bool newestFirst)
        private
        view
        returns (uint256[] memory ordered)
    {
        ordered = new uint256[](found.count);
        uint256 listed = 0;
        for (uint256 number = 1; number <= found.keys.length; number++) {
            if (!_rowExists(found, number)) continue;
            uint256 value = _field(found.values[found.keys[number - 1]], index.offset, index.length);
            if (value < from || value > to) continue;
            // The rank packs the value and the row number. All matches of an unsorted index have the same value.
            uint256 rank = (index.length > 8 ? 0 : value << 32) | number;
            uint256 position = listed++;
            for (; position > 0 && (ordered[position - 1] > rank) != newestFirst; position--) ordered[position] = ordered[position - 1];
            ordered[position] = rank;
        }
        assembly ("memory-safe") { mstore(ordered, listed) }
    }

    /// @dev Returns one page of `ordered`, using the same cursor format as the precompile.
    function _after(Table storage found, uint256[] memory ordered, uint256 cursor, uint256 limit, bool isSorted, bool newestFirst)
        private
        view
        returns (bytes32[] memory keys, uint256 next)
    {
        keys = new bytes32[](_min(ordered.length, _pageSize(limit)));
        uint256 listed = 0;
        (uint256 cursorValue, uint256 cursorNumber) = (uint64(cursor >> 32), uint32(cursor));
        for (uint256 i = 0; i < ordered.length; i++) {
            (uint256 value, uint256 number) = (isSorted ? ordered[i] >> 32 : 0, uint32(ordered[i]));
            if (cursor != 0) {
                if (isSorted && value != cursorValue && (value < cursorValue) != newestFirst) continue;
                bool isBefore = newestFirst ? number > cursorNumber : number < cursorNumber;
                if ((!isSorted || value == cursorValue) && cursorNumber != 0 && isBefore) continue;
            }
            if (listed == _pageSize(limit)) {
                bool isFirstOfValue = i == 0 || ordered[i - 1] >> 32 != value;
                return (keys, isSorted ? 1 << 96 | value << 32 | (isFirstOfValue ? 0 : number) : number);
            }
            keys[listed++] = found.keys[number - 1];
        }
        _shorten(keys, listed);
    }

    function _valuesOf(Table storage found, bytes32[] memory keys) private view returns (bytes[] memory values) {
        values = new bytes[](keys.length);
        for (uint256 i = 0; i < keys.length; i++) values[i] = found.values[keys[i]];
    }

    function _pageSize(uint256 limit) private pure returns (uint256) {
        return limit == 0 ? PAGE_ENTRIES_MAX : _min(limit, PAGE_ENTRIES_MAX);
    }

    function _min(uint256 a, uint256 b) private pure returns (uint256) {
        return a < b ? a : b;
    }

    function _shorten(bytes32[] memory list, uint256 length) private pure {
        assembly ("memory-safe") { mstore(list, length) }
    }

    // Entries

    function _append(bytes32 database, bytes32 series, uint64 timeMs, bytes calldata value) private {
        if (timeMs > TIME_MAX) revert IPrecompile.LimitExceeded(IPrecompile.Limit.EntryTimeMs, TIME_MAX);
        if (value.length > VALUE_BYTES_MAX) revert IPrecompile.LimitExceeded(IPrecompile.Limit.ValueBytes, VALUE_BYTES_MAX);
        Entry[] storage entries = allSeries[database][series];
        entries.push();
        uint256 position = entries.length - 1;
        for (; position > 0 && entries[position - 1].timeMs > timeMs; position--) entries[position] = entries[position - 1];
        entries[position] = Entry(timeMs, value);
    }

    /// @dev Returns the position of the first entry at or after `timeMs`, or strictly after it if `inclusive` is set.
    function _after(Entry[] storage entries, uint64 timeMs, bool inclusive) private view returns (uint256 position) {
        while (position < entries.length && (entries[position].timeMs < timeMs || (inclusive && entries[position].timeMs == timeMs))) position++;
    }

    function _entry(Entry[] storage entries, uint64 timeMs, uint256 position) private view returns (uint256) {
        uint256 first = _after(entries, timeMs, false);
        if (position >= _after(entries, timeMs, true) - first) revert IPrecompile.NoValue();
        return first + position;
    }

    function _drop(Entry[] storage entries, uint256 first, uint256 dropped) private {
        for (uint256 i = first + dropped; i < entries.length; i++) entries[i - dropped] = entries[i];
        for (; dropped > 0; dropped--) entries.pop();
    }

    // Events

    function _emitWritten(bytes32 database, bytes32 table, bytes32 key, bytes calldata value) private {
        IContractDatabase.Events events = databases[database].events;
        if (events == IContractDatabase.Events.Keys) emit IContractDatabase.Changed(database, table, key);
        if (events == IContractDatabase.Events.Values) emit IContractDatabase.Written(database, table, key, value);
    }

    function _emitAppended(bytes32 database, bytes32 series, uint64 timeMs, bytes calldata value) private {
        IContractDatabase.Events events = databases[database].events;
        if (events == IContractDatabase.Events.Keys) emit IContractDatabase.Changed(database, series, bytes32(uint256(timeMs)));
        if (events == IContractDatabase.Events.Values) emit IContractDatabase.Appended(database, series, timeMs, value);
    }
}

// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.24;

import {IPrecompile} from "./IPrecompile.sol";
import {IThings} from "./IThings.sol";

/// @title Contract Database, the precompile at 0x0000000000000000000000000000000000007102
/// @notice Stores tables and time series that outlive the contract that wrote them, and verifies off-chain data. All data is kept in
/// the precompile's account storage, so the state root commits to it and eth_getProof can prove it.
interface IContractDatabase is IPrecompile {
    /// @notice The level of detail of a database's events. Keys: the key that changed. Values: the data written, from which an
    /// indexer can rebuild the database. None: no events.
    enum Events { Keys, Values, None }

    /// @notice Equal: finds the rows with a given value. Unique: allows at most one row for each value. Sorted: also supports range
    /// queries, on unsigned numbers of up to 8 bytes.
    enum IndexKind { Equal, Unique, Sorted }

    /// @notice An index on the `length` bytes at `offset` in each row, read as a big-endian number.
    struct Index { IndexKind kind; uint16 offset; uint8 length; }

    /// @notice The proof that a provider requires for a thing's data. Signed: a signature by any of its keys. Quorum: signatures by
    /// more than two thirds of them. Attested: an attestation token that satisfies its policy. Content: a matching content identifier.
    enum ProviderKind { Signed, Quorum, Attested, Content }

    /// @notice The reason for InvalidProvider.
    enum ProviderFault {
        /// Signed and Quorum providers need keys, and the other kinds must not have any.
        Keys,
        /// Attested providers need a policy, and the other kinds must not have one.
        Policy,
        /// A key is listed twice.
        DuplicateKey
    }

    /// @notice The reason for InvalidFetch.
    enum FetchFault {
        /// The provider is of kind Content; use fetchContent.
        ContentProvider,
        /// The provider belongs to another thing than the one in the request.
        OtherThing,
        /// The value of maxResultBytes is less than the requested length.
        ResultTooSmall
    }

    /// @notice The reason for InvalidGrowth.
    enum GrowthFault {
        /// The table's columns or the new ones are not a list such as "uint8 status, address indexed customer".
        Unreadable,
        /// A column has another name, type or position than in the table; keep the columns, and add new ones at the end.
        ChangedColumn
    }

    event OwnerSet(bytes32 indexed database, address indexed owner);
    event Offered(bytes32 indexed database, address indexed to);
    event WriterSet(bytes32 indexed database, bytes32 indexed table, address indexed account, bool allowed);
    event EventsSet(bytes32 indexed database, Events events);
    /// @notice Emitted when a table is declared, and whenever it grows.
    event Declared(bytes32 indexed database, bytes32 indexed table, string columns);
    /// @notice Emitted with Events.Keys when a row or series changes. For a series, `key` is the time of the entry in milliseconds.
    event Changed(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key);
    // Emitted with Events.Values:
    event Written(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key, bytes value);
    event FieldWritten(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key, uint256 offset, uint256 length, uint256 value);
    event Appended(bytes32 indexed database, bytes32 indexed series, uint64 timeMs, bytes value);
    event Corrected(bytes32 indexed database, bytes32 indexed series, uint64 timeMs, uint256 position, bytes value);
    // Emitted with Events.Keys and Events.Values:
    event Removed(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key);
    event EntryRemoved(bytes32 indexed database, bytes32 indexed series, uint64 timeMs, uint256 position);
    /// @notice Emitted when the `removed` oldest entries of a series are deleted.
    event Trimmed(bytes32 indexed database, bytes32 indexed series, uint256 removed);
    event ProviderSet(bytes32 indexed provider, address indexed owner, ProviderKind kind);

    /// @notice Database {database} does not exist; create it with open.
    error UnknownDatabase(bytes32 database);
    /// @notice Database {database} already exists; use another salt.
    error AlreadyOpen(bytes32 database);
    /// @notice Provider {provider} does not exist.
    error UnknownProvider(bytes32 provider);
    /// @notice The table has no index {index}.
    error UnknownIndex(uint8 index);
    /// @notice Index {index} is not sorted, and only a sorted index supports range queries.
    error IndexNotSorted(uint8 index);
    /// @notice Table {table} must be declared before its first row is written.
    error TableInUse(bytes32 table);
    /// @notice Table {table} cannot mix numbered rows (add) with custom keys (put). Its first row determines the mode.
    error KeyModeMismatch(bytes32 table);
    /// @notice Another row already has this value in unique index {index}.
    error NotUnique(uint8 index);
    /// @notice The field of {length} bytes at offset {offset} is invalid. A field must have 1 to 32 bytes and lie within the row.
    error InvalidField(uint256 offset, uint256 length);
    /// @notice The table cannot grow. {fault}.
    error InvalidGrowth(GrowthFault fault);
    /// @notice Index {index} still lacks up to {remaining} rows; call fillIndexes until it returns 0.
    error IndexNotFilled(uint8 index, uint256 remaining);
    /// @notice Unique index {index} cannot be filled, because row {key} has the value of a newer row; change or remove one of them.
    error DuplicateRow(uint8 index, bytes32 key);
    /// @notice The provider is invalid. {fault}.
    error InvalidProvider(ProviderFault fault);
    /// @notice The fetch is invalid. {fault}.
    error InvalidFetch(FetchFault fault);
    /// @notice The key, policy, signature or attestation token is invalid.
    error InvalidAttestation();
    /// @notice The content identifier is invalid, or the blocks do not prove the requested range.
    error InvalidContent();

    // Databases

    /// @notice Creates a database that the caller owns.
    /// @return database keccak256(abi.encode(msg.sender, salt)).
    function open(bytes32 salt) external returns (bytes32 database);
    /// @return owner Zero if the database does not exist.
    function ownerOf(bytes32 database) external view returns (address owner);
    /// @notice Offers ownership to `to`. The owner does not change until `to` accepts. The zero address withdraws the offer.
    function offer(bytes32 database, address to) external;
    /// @notice Takes ownership of a database that was offered to the caller. The previous owner's writers lose their access.
    function accept(bytes32 database) external;
    function setEvents(bytes32 database, Events events) external;
    /// @notice Grants or revokes write access to the table and the series named `table`. The owner can always write.
    function setWriter(bytes32 database, bytes32 table, address account, bool allowed) external;
    function writers(bytes32 database, uint256 cursor, uint256 limit) external view returns (address[] memory accounts, bytes32[] memory tables, uint256 next);

    // Tables. In paginated functions, `cursor` is 0 for the first page and otherwise the `next` of the previous page. A `next` of 0
    // marks the last page. `limit` is capped at 256, and 0 also means 256.

    /// @notice Declares the columns and indexes of a table, which must not have had a row yet. In a declared table, the first bytes of a
    /// row are read and written at the cost of one slot: 31 bytes if rows are numbered, and 27 bytes if they have custom keys.
    /// @param columns A description for tools, such as "uint8 status, address indexed customer, string origin". May be empty.
    function declare(bytes32 database, bytes32 table, string calldata columns, Index[] calldata indexes) external;
    function columnsOf(bytes32 database, bytes32 table) external view returns (string memory columns, Index[] memory indexes);
    /// @notice Adds columns and indexes to a table, at a cost that does not depend on its rows. A row that lacks a column has the
    /// value zero, or an empty string. What the table already has is kept, so calling this again has no effect.
    /// @param columns The table's columns followed by the new ones. Any column may gain `indexed`, `unique` or `sorted`.
    function grow(bytes32 database, bytes32 table, string calldata columns) external;
    /// @notice Checks that a table can grow, and makes it grow when the caller accepts the database. The constructor of a contract's
    /// next version calls this, because it does not own the database yet.
    function growOnAccept(bytes32 database, bytes32 table, string calldata columns) external;
    /// @notice Adds up to `limit` older rows to the first index that lacks some. Anyone may call this.
    /// @return remaining At least the number of rows that the indexes still lack, or 0 if they are complete.
    function fillIndexes(bytes32 database, bytes32 table, uint256 limit) external returns (uint256 remaining);
    /// @notice Adds a row whose key is the next row number. Row numbers start at 1.
    function add(bytes32 database, bytes32 table, bytes calldata value) external returns (bytes32 key);
    function put(bytes32 database, bytes32 table, bytes32 key, bytes calldata value) external;
    function putMany(bytes32 database, bytes32 table, bytes32[] calldata keys, bytes[] calldata values) external;
    function get(bytes32 database, bytes32 table, bytes32 key) external view returns (bytes memory value);
    /// @notice Returns the value of each key, or empty bytes if the row does not exist.
    function getMany(bytes32 database, bytes32 table, bytes32[] calldata keys) external view returns (bytes[] memory values);
    function exists(bytes32 database, bytes32 table, bytes32 key) external view returns (bool);
    function remove(bytes32 database, bytes32 table, bytes32 key) external;
    function count(bytes32 database, bytes32 table) external view returns (uint256);
    /// @return value The `length` bytes at `offset` in the row, as a big-endian number.
    function field(bytes32 database, bytes32 table, bytes32 key, uint256 offset, uint256 length) external view returns (uint256 value);
    function setField(bytes32 database, bytes32 table, bytes32 key, uint256 offset, uint256 length, uint256 value) external;
    /// @notice Returns a page of keys in insertion order.
    function scan(bytes32 database, bytes32 table, uint256 cursor, uint256 limit) external view returns (bytes32[] memory keys, uint256 next);
    function rows(bytes32 database, bytes32 table, uint256 cursor, uint256 limit, bool newestFirst) external view returns (bytes32[] memory keys, bytes[] memory values, uint256 next);
    /// @return fields The `length` bytes at `offset` in each row, concatenated in insertion order.
    function column(bytes32 database, bytes32 table, uint256 offset, uint256 length, uint256 cursor, uint256 limit) external view returns (bytes memory fields, uint256 next);
    /// @notice Returns the rows whose indexed value lies between `from` and `to`, inclusive. They are sorted by value and then by
    /// insertion order.
    function find(bytes32 database, bytes32 table, uint8 index, uint256 from, uint256 to, uint256 cursor, uint256 limit, bool newestFirst) external view returns (bytes32[] memory keys, bytes[] memory values, uint256 next);

    // Time series. Entries may arrive out of order. They are sorted by time, and entries with the same time stay in insertion order.
    // `position` selects one of the entries with the same time, starting at 0.

    function append(bytes32 database, bytes32 series, uint64 timeMs, bytes calldata value) external;
    function appendMany(bytes32 database, bytes32 series, uint64[] calldata timesMs, bytes[] calldata values) external;
    function correct(bytes32 database, bytes32 series, uint64 timeMs, uint256 position, bytes calldata value) external;
    function removeEntry(bytes32 database, bytes32 series, uint64 timeMs, uint256 position) external;
    function range(bytes32 database, bytes32 series, uint64 fromMs, uint64 toMs, uint256 cursor, uint256 limit, bool newestFirst) external view returns (uint64[] memory timesMs, bytes[] memory values, uint256 next);
    function latestEntry(bytes32 database, bytes32 series) external view returns (uint64 timeMs, bytes memory value);
    /// @notice Deletes up to `limit` of the oldest entries whose time is before `beforeMs`.
    /// @return removed The number of entries deleted.
    function trim(bytes32 database, bytes32 series, uint64 beforeMs, uint256 limit) external returns (uint256 removed);

    // Off-chain data

    /// @notice Creates a provider, or replaces the keys and policy of an existing one.
    /// @param keys For Signed and Quorum: COSE_Keys (RFC 9052).
    /// @param policy For Attested: CBOR {1: [issuer COSE_Key], 2: maximum age in seconds, 3: debug status, 4: [measurement digest]}.
    /// @return provider keccak256(abi.encode(msg.sender, kind, thing)).
    function setProvider(ProviderKind kind, bytes32 thing, bytes[] calldata keys, bytes calldata policy) external returns (bytes32 provider);
    function providerOf(bytes32 provider) external view returns (address owner, ProviderKind kind, bytes32 thing, bytes[] memory keys, bytes memory policy);
    /// @notice Sends a request to the provider's thing. The response must also carry the proof that the provider requires. The caller
    /// receives the same callback as for IThings.request.
    function fetch(bytes32 provider, IThings.Request calldata request) external payable returns (uint256 requestId);
    /// @notice Requests a byte range of a file by its content identifier (CIDv0 or CIDv1). A `length` of 0 reads to the end.
    function fetchContent(bytes calldata cid, uint64 offset, uint32 length, IThings.Request calldata request) external payable returns (uint256 requestId);
    /// @notice Verifies blocks against a content identifier and returns a byte range of the file.
    /// @param blocks The raw or UnixFS (dag-pb) blocks on the path to the range, in depth-first order.
    function verifyContent(bytes calldata cid, uint64 offset, uint32 length, bytes[] calldata blocks) external view returns (bytes memory data);
    /// @notice Proves 64 KiB of a raw block that is too large for a transaction. Send its last segment first. An excerpt that ends at a
    /// proven segment can then stand for the block. Gateways do this for fetchContent.
    /// @param digest The SHA-256 hash of the block.
    /// @param segment abi.encodePacked(uint64 blockSize, uint64 offset, bytes32 stateOfSha256, data).
    function proveSegment(bytes32 digest, bytes calldata segment) external;
    /// @return offset The start of the first proven segment of a block, or type(uint64).max if there is none.
    function provenFrom(bytes32 digest) external view returns (uint64 offset);
    /// @notice Verifies an attestation token against a policy and a nonce.
    /// @param evidence An Entity Attestation Token (RFC 9711) in a COSE_Sign1 or COSE_Sign.
    /// @return claims The signed claims in CBOR.
    function verifyAttestation(bytes calldata policy, bytes32 nonce, bytes calldata evidence) external view returns (bytes memory claims);
}

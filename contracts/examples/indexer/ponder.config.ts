import { createConfig } from 'ponder';
import { type Hex, parseAbi, stringToHex } from 'viem';

// Selects the rows to index. Set DATABASE to the result of `database()` on the company's contract.
const args = { database: process.env.DATABASE as Hex, table: stringToHex('Shipment', { size: 32 }) };

export default createConfig({
  chains: {
    pervade: { id: Number(process.env.CHAIN_ID ?? 1337), rpc: process.env.RPC_URL ?? 'http://127.0.0.1:8545' },
  },
  contracts: {
    ContractDatabase: {
      chain: 'pervade',
      address: '0x0000000000000000000000000000000000007102',
      abi: parseAbi([
        'event Written(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key, bytes value)',
        'event FieldWritten(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key, uint256 offset, uint256 length, uint256 value)',
        'event Removed(bytes32 indexed database, bytes32 indexed table, bytes32 indexed key)',
      ]),
      filter: [
        { event: 'Written', args },
        { event: 'FieldWritten', args },
        { event: 'Removed', args },
      ],
    },
    Semantics: {
      chain: 'pervade',
      address: '0x0000000000000000000000000000000000007103',
      abi: parseAbi([
        'struct Value { bytes32 property; uint8 kind; int256 number; int8 exponent; bytes32 unit; }',
        'event Observed(bytes32 indexed source, bytes32 indexed subject, bytes32 indexed mappingId, uint64 timeMs, uint8 timeSource, uint8 trustLevel, bool possibleDuplicate, Value[] values, bytes[] data)',
      ]),
    },
  },
});

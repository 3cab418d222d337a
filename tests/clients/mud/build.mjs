#!/usr/bin/env node
// Generates MUD tables from `config` and compiles MudFreight.sol with them. First run `npm ci --ignore-scripts` here,
// and `../run.sh --install`.
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { defineStore } from '@latticexyz/store';
import { tablegen } from '@latticexyz/store/codegen';

const directory = new URL('./', import.meta.url);
const config = defineStore({
  sourceDirectory: '.',
  tables: {
    Shipments: {
      schema: {
        id: 'uint256', status: 'uint8', changed: 'uint48', grams: 'uint32', carrier: 'address', customer: 'address',
        created: 'uint64', price: 'uint128', origin: 'bytes32', destination: 'bytes32', documents: 'bytes32',
      },
      key: ['id'],
    },
    Customers: { schema: { customer: 'address', ids: 'uint256[]' }, key: ['customer'] },
    Positions: { schema: { id: 'uint256', positions: 'uint128[]' }, key: ['id'] },
  },
});
await tablegen({ rootDir: directory.pathname, config });

const file = 'MudFreight.sol';
const read = (name) => readFileSync(new URL(name.startsWith('@') ? `node_modules/${name}` : name, directory), 'utf8');
const input = {
  language: 'Solidity',
  sources: { [file]: { content: read(file) } },
  settings: {
    optimizer: { enabled: true, runs: 200 },
    evmVersion: 'cancun',
    metadata: { bytecodeHash: 'none', appendCBOR: false },
    outputSelection: { [file]: { MudFreight: ['evm.bytecode.object'] } },
  },
};
const solc = createRequire(new URL('../', directory))('solc');
const output = JSON.parse(solc.compile(JSON.stringify(input), { import: (name) => ({ contents: read(name) }) }));
const errors = (output.errors ?? []).filter(({ severity }) => severity === 'error');
if (errors.length > 0) throw new Error(errors.map((error) => error.formattedMessage).join('\n'));
writeFileSync(new URL('../../contracts/MudFreight.hex', directory), output.contracts[file].MudFreight.evm.bytecode.object + '\n');

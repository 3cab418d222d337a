#!/usr/bin/env node
// Emulates the two `solc` invocations that forge uses, with the npm package `solc`, so that forge does not download a
// binary.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { cached } from './compiler.mjs';

const args = process.argv.slice(2);

if (args.includes('--version')) {
  // solcjs reports `0.8.37+commit.abc.Emscripten.clang`, where the native binary reports its platform.
  const version = cached('version', (solc) => solc.version());
  process.stdout.write(`solc, the solidity compiler commandline interface\nVersion: ${version}\n`);
} else if (args.includes('--standard-json')) {
  const solc = createRequire(import.meta.url)('solc');
  const base = process.cwd();
  const imports = (name) => {
    try {
      return { contents: readFileSync(path.resolve(base, name), 'utf8') };
    } catch (error) {
      return { error: error.message };
    }
  };
  process.stdout.write(solc.compile(readFileSync(0, 'utf8'), { import: imports }));
} else {
  process.stderr.write(`solc.mjs: unsupported arguments: ${args.join(' ')}\n`);
  process.exit(1);
}

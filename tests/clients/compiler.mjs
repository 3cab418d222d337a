// Caches the output of the npm package `solc`, which takes seconds to load. PERVADE_SOLC_CACHE is an optional directory
// that several clones can share.
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

const require = createRequire(import.meta.url);
const { PERVADE_SOLC_CACHE: shared } = process.env;
const directory = shared ? pathToFileURL(`${shared}/`) : new URL('node_modules/.cache/solc/', import.meta.url);

/// Returns the string that `compute` produces with the compiler. `key` must contain every input that affects it.
export function cached(key, compute) {
  const { version } = require('solc/package.json');
  const file = new URL(createHash('sha256').update(version + key).digest('hex'), directory);
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
  }
  const text = compute(require('solc'));
  mkdirSync(directory, { recursive: true });
  const temporary = new URL(`${file.href}.${process.pid}`);
  writeFileSync(temporary, text);
  renameSync(temporary, file);
  return text;
}

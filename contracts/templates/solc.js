#!/usr/bin/env node
// Lets Foundry use the Solidity compiler from npm. It supports the two ways in which Foundry calls `solc`.
import { readFileSync } from 'node:fs';
import solc from 'solc';

const output = process.argv.includes('--version') ? `Version: ${solc.version()}\n` : solc.compile(readFileSync(0, 'utf8'));
process.stdout.write(output);

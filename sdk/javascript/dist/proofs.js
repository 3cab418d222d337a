// Verifies accounts, storage slots, rows and receipts against a verified header. This module performs no I/O.
import { MerklePatriciaTrie, verifyMPTWithMerkleProof } from '@ethereumjs/mpt';
import { bytesToHex, concatHex, decodeAbiParameters, fromRlp, hexToBytes, keccak256, numberToBytes, numberToHex, size, toRlp, zeroHash, } from 'viem';
import { checking, ensure, hex } from './certificates.js';
const EMPTY_ROOT = keccak256('0x80');
// The storage layout of Contract Database rows. See the diagram in sdk/rust/src/row.rs.
const [TABLES, ROWS_BY_KEY, ROWS_BY_NUMBER] = [1n, 7n, 8n];
const [EXTENT_BITS, KEYED_BIT] = [0x3fn, 0x40n];
const [PREFIX_AND_HASH, HASH_ONLY] = [33, 34];
/** Encodes a number as 32 big-endian bytes. */
export const word = (number) => numberToHex(number, { size: 32 });
/** Encodes a number without leading zeros, as RLP requires. */
const minimal = (number) => (number === 0n ? '0x' : bytesToHex(numberToBytes(number)));
/** Returns the value of a key, or `null` if the key is proved to be absent. Throws if a trie node is missing. */
async function leafOf(root, key, nodes) {
    if (root === EMPTY_ROOT)
        return null;
    const leaf = await verifyMPTWithMerkleProof(new MerklePatriciaTrie(), hexToBytes(root), hexToBytes(key), nodes.map((node) => hexToBytes(node)));
    return leaf && bytesToHex(leaf);
}
/** Verifies the result of `eth_getProof`. */
export async function verifyAccount(header, address, slots, response) {
    const { storageRoot, ...account } = await checking('account', async () => {
        const leaf = await leafOf(header.stateRoot, keccak256(address), response.accountProof);
        const [nonce, balance, storageRoot, codeHash] = [BigInt(response.nonce), BigInt(response.balance), hex(response.storageHash), hex(response.codeHash)];
        const isEmpty = nonce === 0n && balance === 0n && storageRoot === EMPTY_ROOT && [keccak256('0x'), zeroHash].includes(codeHash);
        ensure(leaf ? leaf === toRlp([minimal(nonce), minimal(balance), storageRoot, codeHash]) : isEmpty, `${address} differs from its proof`);
        return { nonce, balance, storageRoot, codeHash };
    });
    const values = slots.map((slot, index) => checking('slot', async () => {
        const slotProof = response.storageProof[index];
        ensure(slotProof, `${word(slot)} is missing`);
        const [value, leaf] = [BigInt(slotProof.value), await leafOf(storageRoot, keccak256(word(slot)), slotProof.proof)];
        ensure(leaf === (value === 0n ? null : toRlp(minimal(value))), `${word(slot)} differs from its proof`);
        return value;
    }));
    return { ...account, slots: await Promise.all(values) };
}
/** Verifies the result of `pervade_getReceiptProof`. */
export async function verifyReceipt(header, transactionHash, response) {
    const blockNumber = header.number;
    const index = await checking('transaction', async () => {
        const index = BigInt(response.transactionIndex);
        const leaf = await leafOf(header.transactionsRoot, toRlp(minimal(index)), response.transactionProof);
        ensure(leaf && keccak256(leaf) === transactionHash, `the transaction is not at index ${index} of block ${blockNumber}`);
        return index;
    });
    return checking('receipt', async () => {
        const receipt = hex(response.receipt);
        ensure(receipt === (await leafOf(header.receiptsRoot, toRlp(minimal(index)), response.proof)), 'the receipt differs from its proof');
        // A typed receipt starts with a type byte (EIP-2718).
        const list = Number(receipt.slice(0, 4)) < 0x80 ? `0x${receipt.slice(4)}` : receipt;
        const [status, , , entries] = fromRlp(list);
        const logs = entries.map(([address, topics, data]) => ({ blockNumber, transactionHash, address, topics, data }));
        return { blockNumber, transactionIndex: Number(index), succeeded: status === '0x01', logs };
    });
}
/** Returns the two Contract Database slots that hold a row. */
export function rowSlots(database, table, key) {
    ensure([database, table, key].every((name) => size(hex(name)) === 32), 'database, table and key must have 32 bytes each');
    const mapped = (slot, name) => BigInt(keccak256(concatHex([name, word(slot)])));
    const base = mapped(mapped(TABLES, database), table);
    const row = BigInt(key) < 1n << 32n ? base + ROWS_BY_NUMBER + 2n * BigInt(key) : mapped(base + ROWS_BY_KEY, key);
    return [row, row + 1n];
}
/**
 * Returns a row's value, given its verified slots. `get` fetches the output of `IContractDatabase.get`, which only long
 * values need.
 */
export async function verifyRow([first = 0n, hashed], get) {
    const inline = (bytes) => word(first).slice(0, 2 + 2 * bytes);
    const extent = Number(first & EXTENT_BITS);
    if (extent < PREFIX_AND_HASH)
        return extent === 0 ? null : inline(extent - 1);
    const prefix = inline(extent === HASH_ONLY ? 0 : first & KEYED_BIT ? 27 : 31);
    const output = await get();
    return checking('row', () => {
        const [value] = decodeAbiParameters([{ type: 'bytes' }], hex(output));
        ensure(value.startsWith(prefix) && BigInt(keccak256(`0x${value.slice(prefix.length)}`)) === hashed, 'the value does not match its proof');
        return value;
    });
}

// The layout of a row in the database: the columns that `../ShipmentRows.sol` declares, packed in order.
import { type Hex, hexToBigInt, hexToNumber, numberToHex, size, slice } from 'viem';
import { shipment } from 'ponder:schema';

type Row = Omit<typeof shipment.$inferInsert, 'id'>;

const same = (bytes: Hex) => bytes;
const COLUMNS = [
  ['status', 1, hexToNumber],
  ['changed', 6, hexToBigInt],
  ['grams', 4, hexToBigInt],
  ['carrier', 20, same],
  ['customer', 20, same],
  ['created', 8, hexToBigInt],
  ['price', 16, hexToBigInt],
  ['origin', 32, same],
  ['destination', 32, same],
  ['documents', 32, same],
] as const;

/** Decodes the columns contained in `bytes`, which start at `offset` within a row. */
export function read(bytes: Hex, offset = 0): Partial<Row> {
  const found: Record<string, unknown> = {};
  const end = offset + size(bytes);
  let at = 0;
  for (const [name, length, decode] of COLUMNS) {
    if (at >= offset && at + length <= end) found[name] = decode(slice(bytes, at - offset, at - offset + length));
    at += length;
  }
  return found;
}

/** Decodes all columns of a row. */
export const readRow = (value: Hex) => read(value) as Row;

/** Decodes the column of a `FieldWritten` event, which carries the value as a number. */
export const readField = ({ offset, length, value }: { offset: bigint; length: bigint; value: bigint }) =>
  read(numberToHex(value, { size: Number(length) }), Number(offset));

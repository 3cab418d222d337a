import { hexToBigInt, hexToString } from 'viem';
import { ponder } from 'ponder:registry';
import { reading, shipment } from 'ponder:schema';
import { readField, readRow } from './columns';

ponder.on('ContractDatabase:Written', async ({ event, context }) => {
  const row = readRow(event.args.value);
  await context.db.insert(shipment).values({ id: hexToBigInt(event.args.key), ...row }).onConflictDoUpdate(row);
});

ponder.on('ContractDatabase:FieldWritten', async ({ event, context }) => {
  await context.db.update(shipment, { id: hexToBigInt(event.args.key) }).set(readField(event.args));
});

ponder.on('ContractDatabase:Removed', async ({ event, context }) => {
  await context.db.delete(shipment, { id: hexToBigInt(event.args.key) });
});

/** `ISemantics.ValueKind.Number`. */
const NUMBER = 0;

ponder.on('Semantics:Observed', async ({ event, context }) => {
  const { source, subject, timeMs, trustLevel, possibleDuplicate, values } = event.args;
  for (const [index, { property, kind, number, exponent, unit }] of values.entries()) {
    if (kind !== NUMBER) continue;
    await context.db.insert(reading).values({
      id: `${event.id}-${index}`, source, subject, property, timeMs, trustLevel, possibleDuplicate,
      value: Number(`${number}e${exponent}`), unit: hexToString(unit).replaceAll('\0', ''),
    });
  }
});

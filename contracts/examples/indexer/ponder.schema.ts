import { onchainTable } from 'ponder';

export const shipment = onchainTable('shipment', (t) => ({
  id: t.bigint().primaryKey(),
  status: t.integer().notNull(),
  changed: t.bigint().notNull(),
  grams: t.bigint().notNull(),
  carrier: t.hex().notNull(),
  customer: t.hex().notNull(),
  created: t.bigint().notNull(),
  price: t.bigint().notNull(),
  origin: t.hex().notNull(),
  destination: t.hex().notNull(),
  documents: t.hex().notNull(),
}));

export const reading = onchainTable('reading', (t) => ({
  id: t.text().primaryKey(),
  source: t.hex().notNull(),
  subject: t.hex().notNull(),
  property: t.hex().notNull(),
  value: t.doublePrecision().notNull(),
  unit: t.text().notNull(),
  timeMs: t.bigint().notNull(),
  trustLevel: t.integer().notNull(),
  possibleDuplicate: t.boolean().notNull(),
}));

import { isHash, keccak256, stringToHex, type Hex } from 'viem';
import { kinds } from './observations.js';

/** The members of `ISemantics.Format`, in order. */
export const formats = ['Json', 'Cbor', 'SenmlJson', 'SenmlCbor', 'Binary', 'Epcis', 'AbiEvent', 'AbiCall', 'Protobuf', 'Sparkplug', 'Text', 'MessagePack', 'Xml', 'MBus'];

/** The contents of a model file. */
export type Model = { iri: string; properties: Property[] };
type Property = { iri: string; kind?: string; unit?: string; exponent?: number; minimum?: number; maximum?: number; revision?: number };

/** Groups the properties of a model file by the revision that has added them, oldest first. */
export function revisionsOf({ properties }: Model): Property[][] {
  const revisions: Property[][] = [];
  for (const property of properties) {
    const { iri, revision = 1 } = property;
    if (revision === revisions.length + 1) revisions.push([]);
    const current = revisions.at(-1);
    if (!current || revision !== revisions.length) throw new Error(`${iri}: revision must start at 1 and rise in steps of one`);
    current.push(property);
  }
  return revisions;
}

/** Returns the 32 bytes that name a table or series. A plain name is padded, as Solidity pads a string literal. */
export function tableName(name: string): Hex {
  return isHash(name) ? name : stringToHex(name, { size: 32 });
}

/** Converts a property of a model file to the struct that `ISemantics` expects. */
export function propertyOf({ iri, kind = 'Number', unit = '', exponent = 0, minimum, maximum }: Property) {
  const bound = (value: number | undefined, otherwise: bigint) => (value === undefined ? otherwise : scaled(value, exponent));
  return {
    property: keccak256(stringToHex(iri)),
    iri,
    kind: [...kinds, 'counter'].indexOf(kind.toLowerCase()),
    unit,
    exponent,
    minimum: bound(minimum, -(2n ** 255n)),
    maximum: bound(maximum, 2n ** 255n - 1n),
  };
}

/** Converts a number to units of `10 ** exponent` without rounding. */
function scaled(value: number, exponent: number): bigint {
  const [digits = '0', power = '0'] = String(value).split('e');
  const [whole = '0', fraction = ''] = digits.split('.');
  const shift = Number(power) - fraction.length - exponent;
  const number = BigInt(whole + fraction);
  if (shift >= 0) return number * 10n ** BigInt(shift);
  const unit = 10n ** BigInt(-shift);
  if (number % unit !== 0n) throw new Error(`${value} has more digits than the exponent ${exponent} allows`);
  return number / unit;
}

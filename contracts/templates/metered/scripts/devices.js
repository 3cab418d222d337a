// Finds the thing, the meters and the counters that terms.json names.
import { execFileSync } from 'node:child_process';
import { toUtf8String } from 'ethers';
import { addressOf, precompile, terms } from './parties.js';

/// Members of the enums in IThings.sol and ISemantics.sol.
const [KEY_TYPES, COUNTER] = [['secp256k1', 'p256', 'ed25519', ''], 5n];
const things = precompile('IThings', 0x7101);
const tag = (...ids) => execFileSync(process.env.PERVADE_BIN ?? 'pervade', ['private', 'tag', ...ids], { encoding: 'utf8' }).trim();
const resolve = (id, command) => things.resolve(addressOf('supplier'), id).catch(() => {
  throw new Error(`the supplier has no public ${id}; run ${command} with its key, or set "private" in terms.json`);
});

export const findThing = async () => (terms.private ? tag(terms.thing) : resolve(terms.thing, '`pervade fleet add` or `pervade thing add`'));

/// Returns the ITotals.Meter of a device. The registered key of a public device is always pinned.
export async function findMeter({ id, key = ':' }) {
  const uri = terms.thing.replace(/\{\{\w+\}\}/, id);
  if (terms.private) {
    const [type, hex] = key.split(':');
    if (!KEY_TYPES.includes(type)) throw new Error(`the key of meter ${id} must be secp256k1:HEX, p256:HEX or ed25519:HEX`);
    return { device: uri === terms.thing ? tag(uri) : tag(terms.thing, uri), keyType: KEY_TYPES.indexOf(type), key: hex.replace(/^(0x)?/, '0x') };
  }
  const device = await resolve(uri, '`pervade fleet enroll`');
  const registered = await things.thingOf(device);
  return { device, keyType: registered.keyType, key: registered.key };
}

/// Returns the mapping that decodes the meters, and the property of each register.
export async function findCounters(thing) {
  if (terms.private && !terms.mapping) throw new Error('terms.json: a private thing needs "mapping", the ID that was printed when it was added');
  const { properties, events } = terms.mapping ? {} : JSON.parse(toUtf8String((await things.thingOf(thing)).description));
  const mappings = new Set([terms.mapping, ...Object.values({ ...properties, ...events }).map((it) => it['pervade:mapping'])].filter(Boolean));
  const [semantics, wanted, known] = [precompile('ISemantics', 0x7103), Object.values(terms.registers).map((it) => it.property), new Set()];
  for (const mappingId of mappings) {
    const { model, program } = await semantics.mappingOf(mappingId);
    // The mappings of one device can share a model, so the model alone does not tell which of them reads a counter.
    const counters = [...(await semantics.modelOf(model)).properties].filter(({ kind, iri }) => kind === COUNTER && toUtf8String(program).includes(`"${iri}"`));
    const found = wanted.map((name) => counters.find(({ iri }) => iri === name || iri.split(/[/#:]/).at(-1) === name));
    if (found.every(Boolean)) return { mappingId, properties: found.map(({ property, exponent }) => ({ property, exponent: Number(exponent) })) };
    counters.forEach(({ iri }) => known.add(iri));
  }
  throw new Error(`one mapping of ${terms.thing} must read ${wanted.join(' and ')}, with "kind": "Counter" in its model; its counters are: ${[...known].join(', ') || 'none'}`);
}

// A simulated thing with its own gateway. The test decides how it responds.
import { AbiCoder, Contract, Wallet, hexlify, id, keccak256, toUtf8Bytes } from 'ethers';
import { compile } from './solidity.js';

const THINGS = '0x0000000000000000000000000000000000007101';
const RESPONSES = 'tuple(uint32 attempt, uint16 code, bytes result, bytes32 resultHash, uint64 observedAtMs, bytes signature)[]';
const TYPES = {
  Register: [{ name: 'id', type: 'string' }, { name: 'owner', type: 'address' }],
  ThingResponse: [
    { name: 'requestId', type: 'uint256' }, { name: 'requestHash', type: 'bytes32' }, { name: 'attempt', type: 'uint32' },
    { name: 'code', type: 'uint16' }, { name: 'resultHash', type: 'bytes32' }, { name: 'observedAtMs', type: 'uint64' },
  ],
};

export class Thing {
  /// Registers a thing with these properties. `owner` pays for all of its transactions.
  static async register(thingId, properties, owner) {
    const thing = new Thing();
    thing.id = thingId;
    thing.owner = owner;
    thing.gateway = new Wallet(id(`the gateway of ${thingId}`));
    thing.things = new Contract(THINGS, compile('src/pervade/IThings.sol').abi, owner);
    thing.domain = await owner.provider.send('pervade_signingDomain', []);
    const description = {
      '@context': 'https://www.w3.org/2022/wot/td/v1.1', id: thingId, title: thingId,
      securityDefinitions: { none: { scheme: 'nosec' } }, security: 'none',
      properties: Object.fromEntries(properties.map((name) => [name, { forms: [{ href: `https://example.com/${name}` }] }])),
    };
    const key = new Wallet(id(`the key of ${thingId}`));
    const possession = await key.signTypedData(thing.domain, { Register: TYPES.Register }, { id: thingId, owner: owner.address });
    const text = toUtf8Bytes(JSON.stringify(description));
    await (await thing.things.register(thingId, 0, key.signingKey.compressedPublicKey, text, possession)).wait();
    thing.name = await thing.things.resolve(owner.address, thingId);
    await (await thing.things.assignGateways(thing.name, [thing.gateway.address])).wait();
    return thing;
  }

  /// Grants a contract permission to read, write, invoke and watch the thing.
  async allow(contract) {
    await (await this.things.grant(this.name, await contract.getAddress(), 15, 2n ** 64n - 1n)).wait();
  }

  /// Responds to the thing's oldest pending request. A non-zero `code` fails the request.
  async respond(text, code = 0) {
    const [[requestId]] = await this.things.pending(this.name, 0, 1);
    const result = hexlify(toUtf8Bytes(code === 0 ? text : ''));
    const { requestHash } = await this.things.challengeOf(requestId);
    const response = { requestId, requestHash, attempt: 1, code, resultHash: keccak256(result), observedAtMs: Date.now() };
    const signature = await this.gateway.signTypedData(this.domain, { ThingResponse: TYPES.ThingResponse }, response);
    const proof = AbiCoder.defaultAbiCoder().encode(['address', RESPONSES], [this.owner.address, [{ ...response, result: '0x', signature }]]);
    await (await this.things.report(requestId, code, result, proof)).wait();
  }
}

// Tests the JavaScript light client for light.sh: light.mjs FILE [URL]. FILE has the format of
// sdk/vectors/responses.jsonl. If URL is given, responses come from that node instead of the file.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { LightClient, ProofError } from 'pervade-client/light';
import { LimitExceededRpcError, createClient, http, toHex } from 'viem';

const [file, url] = process.argv.slice(2);
const [chain, ...cases] = readFileSync(file, 'utf8').trim().split('\n').map((line) => JSON.parse(line));

const recorded = (responses) => ({
  async request({ method, params: [first] }) {
    if (method === 'eth_getLogs' && first.toBlock === responses.oversizedToBlock) throw new LimitExceededRpcError(new Error('too many'));
    const key = typeof first === 'string' ? `${method} ${first}` : method;
    assert.ok(key in responses, key);
    return responses[key];
  },
});

const queries = {
  head: (light) => Number(light.head.number),
  async account(light, address, keys) {
    const { nonce, balance, slots } = await light.getAccount({ address, slots: keys.map(BigInt) });
    return [Number(nonce), toHex(balance), slots.map((value) => toHex(value))];
  },
  row: (light, database, table, key) => light.getRow({ database, table, key }),
  async receipt(light, hash) {
    const receipt = await light.getReceipt({ hash });
    return receipt && [receipt.succeeded, receipt.logs.length];
  },
  async logs(light, address, topics, first) {
    const { logs, nextBlock } = await light.getLogs({ address, topics, fromBlock: BigInt(first) });
    return [logs.map((log) => [Number(log.blockNumber), log.transactionHash, log.data]), Number(nextBlock)];
  },
  async transactions(light, address, topics, first) {
    const found = [];
    for (let fromBlock = BigInt(first), { head } = light; fromBlock <= head.number; ) {
      const { logs, nextBlock } = await light.getLogs({ address, topics, fromBlock });
      found.push(...logs.map((log) => log.transactionHash));
      fromBlock = nextBlock;
    }
    return found;
  },
};

assert.ok(cases.length > 0);
for (const { name, query: [kind, ...rest], responses, checkpoint, expected } of cases) {
  console.log(name);
  const client = url ? createClient({ transport: http(url, { retryCount: 0 }) }) : recorded({ ...chain.responses, ...responses });
  let found;
  try {
    found = { proved: await queries[kind](await LightClient.connect(client, { ...chain, checkpoint }), ...rest) };
  } catch (error) {
    if (!(error instanceof ProofError)) throw error;
    console.log(' ', error.message);
    found = { rejected: error.part };
  }
  assert.deepEqual(found, expected);
}

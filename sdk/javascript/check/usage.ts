// Type-checks typical uses of the package. This file is never run.
import { createPublicClient, createWalletClient, decodeEventLog, http } from 'viem';
import { privateKeyToAccount } from 'viem/accounts';
import { mainnet } from 'viem/chains';
import { Device, p256Key, pervadeActions, thingsAbi, type Key, type Observation } from '../dist/index.js';
import { LightClient } from '../dist/light.js';
import { Outbox, type Delivery } from '../dist/outbox.js';

const account = privateKeyToAccount(`0x${'01'.repeat(32)}`);
const client = createWalletClient({ account, transport: http() }).extend(pervadeActions);
const reader = createPublicClient({ chain: mainnet, transport: http() }).extend(pervadeActions);

const element: Key = { type: 'p256', publicKey: p256Key().publicKey, sign: async (digest) => `${digest}00` };
const device = new Device({ owner: account.address, id: 'urn:example:device', key: element, domain: await reader.getSigningDomain() });
await client.publishMessage(await device.sign({ temperature: 21.5 }));
const latest: Record<string, Observation> = await reader.getLatest({ thing: device });
const exact: bigint | undefined = latest['urn:temperature']?.exact.number;
for await (const delivery of (await Outbox.open('outbox')).deliver({ client: reader, account })) {
  const { outcome }: Delivery = delivery;
  console.log(exact, outcome);
}
const light = await LightClient.connect(reader, { chainId: 1, genesisHash: '0x00' });
for (const log of (await light.getLogs({ address: account.address, fromBlock: 1n })).logs) decodeEventLog({ abi: thingsAbi, ...log });
// @ts-expect-error: there is no such operation
await client.grantThing({ thing: device, contract: account.address, operations: ['destroy'] });

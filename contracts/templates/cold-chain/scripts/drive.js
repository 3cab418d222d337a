// Plays the truck in trip.json. It stores the readings that it takes while it is offline, and sends them after its arrival.
import { Wallet, hexlify, keccak256, toUtf8Bytes } from 'ethers';
import { connectAsync } from 'mqtt';
import { escrow, main, measurements, print, provider, readJson, things } from './shipment.js';

const FUNDED = 2n;

/// Returns the payload with each placeholder, such as "$celsius", replaced by its value.
function render(payload, timeMs, { celsius, position: [latitude, longitude] }) {
  const values = {
    $seconds: Math.floor(timeMs / 1000), $milliseconds: timeMs, $iso8601: new Date(timeMs).toISOString(),
    $celsius: celsius, $fahrenheit: Math.round(celsius * 180 + 3200) / 100, $latitude: latitude, $longitude: longitude,
  };
  return JSON.stringify(payload, (_, value) => (typeof value === 'string' && Object.hasOwn(values, value) ? values[value] : value));
}

/// Returns a function that signs a payload as the truck's sealed logger would.
async function logger(privateKey, { thing, mappingId }) {
  const [{ chainId }, genesis, { generation }] = await Promise.all([provider.getNetwork(), provider.getBlock(0), things.thingOf(thing)]);
  const domain = { name: 'Pervade', version: '1', chainId, verifyingContract: things.target, salt: genesis.hash };
  const fields = { thing: 'bytes32', generation: 'uint64', sequence: 'uint64', observedAtMs: 'uint64', mappingId: 'bytes32', payloadHash: 'bytes32' };
  const types = { DeviceMessage: Object.entries(fields).map(([name, type]) => ({ name, type })) };
  return async (text, sequence, observedAtMs) => {
    const message = { thing, sequence, observedAtMs, mappingId, payload: hexlify(toUtf8Bytes(text)) };
    const signed = { ...message, generation, payloadHash: keccak256(message.payload) };
    return JSON.stringify({ ...message, signature: await new Wallet(privateKey).signTypedData(domain, types, signed) });
  };
}

await main(async () => {
  const { topic, privateKey, payload, readings } = readJson('trip.json');
  if ((await escrow().phase()) !== FUNDED) throw new Error('the shipment is not funded, or is already settled; run `npm run agree` for a new one');
  const agreed = await measurements.termsOf(await escrow().measurement());
  const sign = agreed.key === '0x' ? (text) => text : await logger(privateKey, agreed);
  const startMs = Number(agreed.startTime) * 1000;
  const timeOf = ({ minute }) => startMs + minute * 60_000;
  if (readings.some((reading) => timeOf(reading) > Date.now())) {
    throw new Error('trip.json has readings in the future; lower startMinutes in terms.json, and run `npm run agree` again');
  }
  const url = new URL(topic);
  const broker = await connectAsync(`${url.protocol}//${url.host}`, { reconnectPeriod: 0 }, false).catch((error) => {
    throw new Error(`cannot connect to the MQTT broker at ${url.host} (${error.message || error.code}); start it, or change the topic in trip.json`);
  });
  // Counting from the start time keeps the sequence numbers of two trips apart.
  const messageOf = (reading) => sign(render(payload, timeOf(reading), reading), startMs + readings.indexOf(reading), timeOf(reading));
  const publish = async (reading) => broker.publishAsync(url.pathname.slice(1), await messageOf(reading), { qos: 1 });
  for (const reading of readings) {
    if (!reading.offline) await publish(reading);
    print(`minute ${reading.minute}`, `${reading.celsius} °C${reading.offline ? ', offline' : ''}`);
  }
  const backlog = readings.filter(({ offline }) => offline);
  for (const reading of backlog) await publish(reading);
  print('backlog', `${backlog.length} stored readings sent`);
  await broker.endAsync();
});

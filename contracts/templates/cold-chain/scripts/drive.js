// Plays the truck in trip.json. It stores the readings that it takes while it is offline, and sends them after its arrival.
import { connectAsync } from 'mqtt';
import { escrow, main, print, readJson } from './shipment.js';

const FUNDED = 2n;

/// Returns the payload with each placeholder, such as "$celsius", replaced by its value.
function render(payload, timeMs, { celsius, position: [latitude, longitude] }) {
  const values = {
    $seconds: Math.floor(timeMs / 1000), $milliseconds: timeMs, $iso8601: new Date(timeMs).toISOString(),
    $celsius: celsius, $fahrenheit: Math.round(celsius * 180 + 3200) / 100, $latitude: latitude, $longitude: longitude,
  };
  return JSON.stringify(payload, (_, value) => (typeof value === 'string' && Object.hasOwn(values, value) ? values[value] : value));
}

await main(async () => {
  const { topic, payload, readings } = readJson('trip.json');
  if ((await escrow().phase()) !== FUNDED) throw new Error('the shipment is not funded, or is already settled; run `npm run agree` for a new one');
  const startMs = Number((await escrow().terms()).startTime) * 1000;
  const timeOf = ({ minute }) => startMs + minute * 60_000;
  if (readings.some((reading) => timeOf(reading) > Date.now())) {
    throw new Error('trip.json has readings in the future; lower startMinutes in terms.json, and run `npm run agree` again');
  }
  const url = new URL(topic);
  const broker = await connectAsync(`${url.protocol}//${url.host}`, { reconnectPeriod: 0 }, false).catch((error) => {
    throw new Error(`cannot connect to the MQTT broker at ${url.host} (${error.message || error.code}); start it, or change the topic in trip.json`);
  });
  const publish = (reading) => broker.publishAsync(url.pathname.slice(1), render(payload, timeOf(reading), reading), { qos: 1 });
  for (const reading of readings) {
    if (!reading.offline) await publish(reading);
    print(`minute ${reading.minute}`, `${reading.celsius} °C${reading.offline ? ', offline' : ''}`);
  }
  const backlog = readings.filter(({ offline }) => offline);
  for (const reading of backlog) await publish(reading);
  print('backlog', `${backlog.length} stored readings sent`);
  await broker.endAsync();
});

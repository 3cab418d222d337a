#!/usr/bin/env node
// Compares the bundled mappings with their vendors' decoders, on random payloads that include frost and stored history.
//
//     vendor-decoders.mjs PERVADE DIRECTORY [SEED] [COUNT]
//
// DIRECTORY has checkouts of dragino/dragino-end-node-decoder, Milesight-IoT/SensorDecoders, decentlab/decentlab-decoders,
// ElectronicCats/CayenneLPP and TheThingsNetwork/lorawan-devices. Their decoders run with your permissions. A standard's mapping is compared
// with a library that implements the standard, so also run these commands in DIRECTORY:
//
//     npm install --prefix . --ignore-scripts lwm2m-codec@0.1.1 node-opcua-json@2.182.2 sparkplug-payload@1.0.3 zigbee-herdsman-converters@26.139.0
//     python3 -m venv venv
//     venv/bin/pip install amshan==2.1.1 asyncua==2.1.0 kpn-senml==1.0.1 ocpp==2.1.0 pymodbus==3.6.9 pysunspec2==1.3.7 sdm-modbus==0.7.0
//
// Each payload must yield the decoder's values, with the same sensors and times. The script counts the deliberate differences,
// and fails for any other, for a missing decoder, and for a mapping that it does not know. It lists the mappings without a decoder.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import vm from 'node:vm';

const [pervade, directory, seed = '1', count = '60'] = process.argv.slice(2);
if (!directory) throw new Error('usage: vendor-decoders.mjs PERVADE DIRECTORY [SEED] [COUNT]');
const MODELS = fileURLToPath(new URL('../contracts/models', import.meta.url));
const NOW = Math.floor(Date.now() / 1000);
// Dragino's decoder prints local times.
process.env.TZ = 'UTC';

/** The mappings that are not compared here, by the reason. */
const OTHERS = {
  'meter-corpora.py compares it with the telegrams of other decoders': [
    'smart-meter/dsmr', 'smart-meter/dsmr-legacy', 'smart-meter/mbus', 'smart-meter/ocmf', 'water-meter/mbus-water',
  ],
  'no decoder, because the format is our own': [
    'climate/json-sensor', 'cold-chain/json-tracker', 'energy-price/json-price', 'energy-price/json-price-list',
    'machine-state/senml-machine', 'weather/json-rain-gauge', 'weather/json-rain-gauge-list',
  ],
  'no decoder, because the platform sends decoded values; its examples follow its documentation': [
    'climate/eclipse-ditto', 'climate/home-assistant', 'climate/ngsi-ld', 'climate/shelly-ht', 'climate/tasmota-bme280',
    'climate/tasmota-sensors', 'cold-chain/traccar', 'energy-meter/shelly-switch', 'energy-meter/tasmota-energy', 'position/owntracks',
  ],
  'no library is compared; its examples follow the standard': [
    'custody/epcis', 'custody/erc721-transfer', 'lwm2m/lwm2m-controls', 'lwm2m/lwm2m-sensors', 'machine-state/opcua-pubsub',
  ],
};

// Payloads

let state = Number(seed);
/** Returns an integer from `low` to `high`, with the generator MINSTD. */
function between(low, high) {
  state = (state * 48271) % 2147483647;
  return low + Math.floor((state / 2147483647) * (high - low + 1));
}
const pick = (...choices) => choices[between(0, choices.length - 1)];
const some = (...entries) => entries.filter(() => between(0, 1)).flat();
const times = (low, high, entry) => Array.from({ length: between(low, high) }, (_, index) => entry(index)).flat();
const little = (size, value) => Array.from({ length: size }, (_, index) => Number(BigInt.asUintN(8, BigInt(value) >> BigInt(8 * index))));
const big = (size, value) => little(size, value).reverse();
const noise = (size) => Array.from({ length: size }, () => between(0, 255));
/** Returns a temperature from -40 to 60 °C, in steps of 1 / `scale`. */
const celsius = (scale) => between(-40 * scale, 60 * scale);
/** Returns the time of a stored entry, which differs for each index. */
const stored = (index) => NOW - 86_400 + 3_600 * index + between(0, 3_000);
/** Returns a latitude and a longitude in steps of 1 / `scale` degree. Some are 0, 0. */
const place = (scale) => (between(0, 5) ? [80, 179].map((most) => Math.round(between(-most * 1e6, most * 1e6) * (scale / 1e6))) : [0, 0]);
/** Returns a number in half precision between 1 and 64, with either sign if it is `signed`. */
const half = (signed) => little(2, (signed ? pick(0, 0x8000) : 0) + between(0x3c00, 0x53ff));

// Readings

/** Returns a reading of a decoder. `skipped` is the reason why the mapping leaves it out on purpose. */
const reading = (property, value, { part = '', time, skipped } = {}) => ({ property, value, part, time, skipped });
const scaled = (value, factor) => (value === undefined ? undefined : value * factor);
const fix = (latitude, longitude, options = {}) => {
  const skipped = latitude === 0 && longitude === 0 ? 'the position 0, 0 is no fix' : undefined;
  return reading('geo', latitude === undefined ? undefined : { latitude, longitude }, { skipped, ...options });
};
const uplink = (decoder, bytes, fPort) => decoder.decodeUplink({ bytes, fPort }).data;

/** Describes a device of Milesight, whose stored entries have the members of a live message and a timestamp. */
const milesight = (mapping, file, payload, readings) => ({
  mapping,
  decoder: `SensorDecoders/${file}-decoder.js`,
  payload: () => [85, payload()],
  readings(decoder, bytes) {
    const data = uplink(decoder, bytes, 85);
    return [data, ...(data.history ?? data.channel_history ?? [])].flatMap((entry) => readings(entry, { time: entry.timestamp }));
  },
});
const milesightHead = () => some([0xff, 0x0b, 0xff], [0xff, 0x09, 1, 0x40], [0xff, 0x16, ...noise(8)]);
const air = (entry, options) => [reading('Temperature', entry.temperature, options), reading('RelativeHumidity', entry.humidity, options)];
const em300 = (variant, own) =>
  milesight('climate/milesight-em300', `em-series/em300-${variant}/em300-${variant}`, () => [
    ...milesightHead(),
    ...some([1, 0x75, 90], own, [3, 0x67, ...little(2, celsius(10))], [4, 0x68, between(0, 200)]),
    ...times(0, 3, (index) => [0x20, 0xce, ...little(4, stored(index)), ...little(2, celsius(10)), between(0, 200), 0]),
  ], air);
const browan = (model, rest) => ({
  mapping: 'climate/browan-tbhh100',
  decoder: `lorawan-devices/vendor/browan/${model}.js`,
  payload: () => [103, [8, between(0, 255), between(0, 117), between(0, 100), ...rest()]],
  readings(decoder, bytes, port) {
    const data = uplink(decoder, bytes, port);
    return [...air(data), reading('Voltage', data.battery)];
  },
});

const DEVICES = [
  {
    mapping: 'climate/dragino-lht65',
    decoder: 'dragino-end-node-decoder/LHT65N/LHT65N-TTN-v1.5.6_decoder.txt',
    payload() {
      const probe = () => big(2, between(0, 5) ? celsius(100) : 0x7fff);
      const housing = () => [...big(2, celsius(100)), ...big(2, between(0, 1000))];
      const battery = big(2, 0xc000 + between(2500, 3300));
      const flags = pick(0x40, 0x80) + pick(1, 2, 6, 9, 10, 11);
      if (!between(0, 9)) return [3, [...battery, between(1, 4), ...times(1, 20, probe)]];
      return [2, pick(
        [...battery, ...housing(), pick(0, 1, 2, 4, 5, 6, 7, 8, 11, 15, 0x10, 0x20), ...probe(), ...big(2, between(0, 1000))],
        [...probe(), ...housing(), pick(9, 10), ...big(4, stored(0))],
        times(1, 4, (index) => [...probe(), ...housing(), flags, ...big(4, stored(index))]),
      )];
    },
    readings(decoder, bytes, port) {
      const output = decoder.Decoder(bytes, port);
      const data = output.data ?? output;
      const probe = (value, time) => reading('Temperature', value, { part: 'probe', time, skipped: value === 327.67 ? '327.67 means no probe' : undefined });
      if (data.Temp) return data.Temp.map((value) => reading('Temperature', value, { skipped: 'port 3 has no times, and is rejected' }));
      if (data.DATALOG) {
        const isVoltage = (bytes[6] & 0x0f) === 6;
        return [...data.DATALOG.matchAll(/\[(.*?),(.*?),(.*?),(.*?)\]/g)].flatMap(([, external, temperature, humidity, date]) => {
          const time = Date.parse(date) / 1000;
          return [...air({ temperature: Number(temperature), humidity: Number(humidity) }, { time }), ...(isVoltage ? [] : [probe(Number(external), time)])];
        });
      }
      const time = data.Systimestamp;
      return [
        reading('Voltage', data.BatV),
        ...air({ temperature: data.TempC_SHT, humidity: data.Hum_SHT }, { time }),
        probe(data.TempC_DS ?? data.TempC_TMP117 ?? data.Ext_TempC_SHT, time),
        reading('RelativeHumidity', data.Ext_Hum_SHT, { part: 'probe' }),
      ];
    },
  },
  {
    mapping: 'climate/elsys',
    decoder: 'lorawan-devices/vendor/elsys/elsys.js',
    payload() {
      const sizes = { 3: 3, 4: 2, 5: 1, 8: 2, 9: 6, 10: 2, 11: 4, 13: 1, 14: 2, 15: 1, 17: 1, 18: 1, 21: 2, 22: 2, 23: 4, 24: 2, 26: 1, 27: 4 };
      const temperature = () => big(2, celsius(10));
      return [5, some(
        ...Object.entries(sizes).map(([type, size]) => [Number(type), ...noise(size)]),
        times(1, 3, () => [0x19, ...temperature()]), [1, ...temperature()], [2, between(0, 100)], [6, ...big(2, between(400, 5000))],
        [7, ...big(2, between(2700, 3700))], [0x0c, ...temperature()], [0x10, ...temperature(), ...temperature()],
        [0x14, ...big(4, between(900_000, 1_080_000))],
      )];
    },
    readings(decoder, bytes, port) {
      const data = uplink(decoder, bytes, port);
      const probes = [data.externalTemperature, data.externalTemperature2].flat();
      return [
        ...air(data),
        ...probes.map((value, index) => reading('Temperature', value, { part: `probe-${index + 1}` })),
        reading('Temperature', data.irExternalTemperature, { part: 'infrared' }),
        reading('Temperature', data.irInternalTemperature, { part: 'chip', skipped: "the infrared sensor's own temperature" }),
        reading('AtmosphericPressure', scaled(data.pressure, 100)),
        reading('mole_fraction_of_carbon_dioxide_in_air', data.co2),
        reading('Voltage', scaled(data.vdd, 0.001)),
      ];
    },
  },
  browan('tbhh100', () => [0xff, 0xff, 0xff, 0xff]),
  browan('tbhv110', () => [...noise(6), between(0, 117)]),
  {
    mapping: 'climate/talkpool-oy1110',
    decoder: 'lorawan-devices/vendor/talkpool/oy1110.js',
    // The decoder reads only the newest of a group of measurements.
    payload() {
      const temperature = celsius(10) + 800;
      const humidity = between(250, 1250);
      const bytes = [temperature >> 4, humidity >> 4, ((temperature & 15) << 4) | (humidity & 15)];
      return pick([2, bytes], [3, [15, ...bytes]]);
    },
    readings: (decoder, bytes, port) => Object.entries(uplink(decoder, bytes, port)).map(([property, value]) => reading(property, value)),
  },
  {
    mapping: 'climate/decentlab-dl-blg',
    decoder: 'decentlab-decoders/DL-BLG/DL-BLG.js',
    payload() {
      const flags = between(1, 3);
      const raw = between(8_395_000, 8_640_000);
      return [1, [2, ...noise(2), 0, flags, ...(flags & 1 ? [...big(2, raw), ...big(2, raw >> 16)] : []), ...(flags & 2 ? big(2, between(2000, 3300)) : [])]];
    },
    readings(decoder, bytes) {
      const data = decoder.decentlab_decoder.decode(bytes);
      return [reading('Temperature', data.temperature?.value), reading('Voltage', data.battery_voltage?.value)];
    },
  },
  em300('th', []),
  em300('mcs', [6, 0, 1]),
  em300('sld', [5, 0, 1]),
  em300('zld', [5, 0, 1]),
  milesight('climate/milesight-em500-co2', 'em-series/em500-co2/em500-co2', () => [
    ...milesightHead(),
    ...some(pick([3, 0x67, ...little(2, celsius(10))], [0x83, 0xd7, ...little(2, celsius(10)), 20, 0, 1]), [4, 0x68, between(0, 200)],
      [5, 0x7d, ...little(2, between(400, 5000))], [6, 0x73, ...little(2, between(9000, 10800))]),
    ...times(0, 3, (index) => [0x20, 0xce, ...little(4, stored(index)), ...little(2, between(400, 5000)), ...little(2, between(9000, 10800)),
      ...little(2, celsius(10)), between(0, 200)]),
  ], (entry, options) => [
    ...air(entry, options),
    reading('mole_fraction_of_carbon_dioxide_in_air', entry.co2, options),
    reading('AtmosphericPressure', scaled(entry.pressure, 100), options),
  ]),
  milesight('climate/milesight-uc300', 'uc-series/uc300/uc300', () => {
    const probe = (channel) => pick([channel, 0x67, ...little(2, celsius(10))], [channel, 0xe2, ...half(true), ...noise(6)]);
    const voltage = (channel) => pick([channel, 2, ...little(4, between(0, 1000))], [channel, 0xe2, ...half(false), ...noise(6)]);
    const modbus = pick([0xff, 0x19, 0, 1, 0, 1], [0xff, 0x19, 1, 2, 0x82, ...noise(2)], [0xff, 0x19, 2, 4, 4, ...noise(4)], [0xff, 0x15, 3]);
    const input = (slot) => (slot < 4 ? [1, ...noise(4)] : slot < 6 ? [1] : slot < 8 ? half(true) : [...half(false), ...noise(6)]);
    const entry = (index) => {
      const mask = between(0, 0xfff);
      const slots = [...Array(12).keys()].filter((slot) => (mask >> slot) & 1);
      return [0x20, 0xdc, ...little(4, stored(index)), ...little(2, mask), ...slots.flatMap(input)];
    };
    const modbusEntry = [0x20, 0xdd, ...little(4, stored(0)), ...little(4, 0b101), 2, ...noise(4), 4, ...noise(4)];
    return [...milesightHead(), ...some(modbus, modbusEntry, [3, 0xc8, ...noise(4)], [0x0b, 2, ...noise(4)], probe(9), probe(10), voltage(13), voltage(14)), ...times(0, 2, entry)];
  }, (entry, options) => [
    reading('Temperature', entry.pt100_1, options),
    reading('Temperature', entry.pt100_2, { ...options, part: 'pt100-2' }),
    reading('Voltage', entry.adv_1, options),
    reading('Voltage', entry.adv_2, { ...options, part: 'adv-2' }),
  ]),
  milesight('energy-meter/milesight-ws523', 'ws-series/ws523/ws523', () => [
    ...milesightHead(),
    ...some([8, 0x70, 1], [3, 0x74, ...little(2, between(1000, 2500))], [4, 0x80, ...little(4, between(0, 3600))], [5, 0x81, 90],
      [6, 0x83, ...noise(4)], [7, 0xc9, ...little(2, between(0, 16_000))]),
  ], (entry) => [
    reading('Voltage', entry.voltage),
    reading('ActivePower', entry.active_power),
    reading('ActiveEnergy', entry.power_consumption),
    reading('ElectricCurrent', scaled(entry.current, 0.001)),
  ]),
  milesight('position/milesight-at101', 'at-series/at101/at101', () => {
    const coordinates = () => (between(0, 5) ? place(1e6) : [-1, -1]);
    return [
      ...some([1, 0x75, between(0, 100)], [3, 0x67, ...little(2, celsius(10))], [6, 0xd9, ...noise(9)],
        [pick(4, 0x84), 0x88, ...coordinates().flatMap((it) => little(4, it)), 0x22]),
      ...times(0, 3, (index) => [0x20, 0xce, ...little(4, stored(index)), ...coordinates().reverse().flatMap((it) => little(4, it))]),
    ];
  }, (entry, options) => [
    reading('StateOfCharge', entry.battery),
    reading('Temperature', entry.temperature, { skipped: 'the model has no temperature, and `explain` names it' }),
    fix(entry.latitude, entry.longitude, entry.latitude === -0.000001 ? { skipped: 'all ones mean no fix' } : options),
  ]),
  {
    mapping: 'position/digital-matter-oyster',
    decoder: 'lorawan-devices/vendor/digital-matter/oyster.js',
    payload: () => pick(
      [1, [...place(1e7).flatMap((it) => little(4, it)), ...noise(3)]],
      [4, [...place(1e7 / 256).flatMap((it) => little(3, it)), ...noise(3)]],
    ),
    readings(decoder, bytes, port) {
      const data = uplink(decoder, bytes, port);
      const { latitudeDeg, longitudeDeg, speedKmph } = data.cached ?? data;
      const position = fix(latitudeDeg, longitudeDeg, data.fixFailed ? { skipped: 'a failed fix repeats the last position' } : {});
      return [position, reading('Speed', speedKmph / 3.6, { skipped: position.skipped })];
    },
  },
  {
    mapping: 'position/dragino-lgt92',
    decoder: 'lorawan-devices/vendor/dragino/lgt92.js',
    payload: () => [2, [...place(1e6).flatMap((it) => big(4, it)), ...noise(10)]],
    readings(decoder, bytes, port) {
      const data = uplink(decoder, bytes, port);
      // The decoder takes a coordinate from 0 to 16.8 degrees for 0, as in Berlin. The manual has no such exception.
      const coordinate = (value, at) => (bytes[at] === 0 ? Buffer.from(bytes).readInt32BE(at) / 1e6 : value);
      return [fix(coordinate(data.latitude, 0), coordinate(data.longitude, 4))];
    },
  },
  {
    mapping: 'position/cayenne-gps',
    decoder: 'CayenneLPP/decoders/decoder.min.js',
    payload() {
      const sizes = { 0: 1, 1: 1, 2: 2, 3: 2, 100: 4, 101: 2, 102: 1, 103: 2, 104: 1, 113: 6, 115: 2, 116: 2, 117: 2, 118: 4, 120: 1, 121: 2,
        125: 2, 128: 2, 130: 4, 131: 4, 132: 2, 133: 4, 134: 6, 135: 3, 142: 1 };
      const others = some(...Object.entries(sizes).map(([type, size]) => [2, Number(type), ...noise(size)]));
      return [1, [...others, 1, 136, ...place(1e4).flatMap((it) => big(3, it)), ...big(3, between(-40_000, 800_000))]];
    },
    readings(decoder, bytes) {
      const { latitude, longitude, altitude } = decoder.lppDecode(bytes).at(-1).value;
      const position = fix(latitude, longitude);
      return [position, reading('Altitude', altitude, { skipped: position.skipped })];
    },
  },
  {
    mapping: 'water-meter/axioma-qalcosonic-w1',
    decoder: 'lorawan-devices/vendor/axioma/qalcosonic-w1-codec.js',
    payload: () => [100, [1, ...little(4, stored(0) - 86_400), 0, ...little(4, between(0, 1e8)), ...noise(40), between(0, 3) + pick(0, 0, 4)]],
    readings(decoder, bytes, port) {
      const data = uplink(decoder, bytes, port);
      let volume = data.log_volume_m3;
      return Array.from({ length: 24 }, (_, hour) => {
        volume += data[`delta_${hour}_m3`] ?? 0;
        const skipped = hour > 0 && data.history_multiplier ? 'increments of an unknown scale' : undefined;
        return reading('LiquidVolume', volume, { time: data.timestamp_unix + 3_600 * hour, skipped });
      });
    },
  },
];

// Libraries

const library = createRequire(join(resolve(directory), 'package.json'));
const repeat = (example) => Array.from({ length: Number(count) }, example);
const toHex = (payload) => Buffer.from(payload).toString('hex');

/** Returns the examples of a LoRaWAN device, each with the readings of the vendor's decoder. */
function decoded(device) {
  const decoder = vm.createContext({ console: { log() {} } });
  vm.runInContext(readFileSync(join(directory, device.decoder), 'utf8'), decoder);
  const payloads = repeat(device.payload).filter(([, bytes]) => bytes.length > 0);
  return payloads.map(([port, bytes]) => ({ port, hex: toHex(bytes), readings: device.readings(decoder, [...bytes], port) }));
}

const python = (mapping, name) => ({
  mapping,
  name,
  examples() {
    const script = fileURLToPath(new URL('vendor-libraries.py', import.meta.url));
    const { stdout, stderr, status, error } = spawnSync(join(directory, 'venv/bin/python'), [script, mapping, seed, count], { encoding: 'utf8' });
    if (status !== 0) throw error ?? new Error(stderr);
    return JSON.parse(stdout);
  },
});

/** Describes a mapping of Sparkplug, whose temperature is a metric of any numeric type, and can be stored or null. */
const sparkplug = (mapping, name, part) => ({
  mapping,
  name: 'sparkplug-payload',
  examples: () => repeat(() => {
    const metrics = times(1, 3, (index) => {
      const type = pick('Int8', 'Int16', 'Int32', 'Int64', 'Float', 'Double');
      const value = type.startsWith('Int') ? celsius(1) : celsius(2) / 2;
      return { name, type, value: between(0, 5) ? value : null, timestamp: stored(index) * 1000, isHistorical: true };
    });
    const payload = library('sparkplug-payload').get('spBv1.0').encodePayload({ timestamp: NOW * 1000, metrics });
    const readings = metrics.map(({ value, timestamp }) => reading('Temperature', value ?? undefined, { part, time: timestamp / 1000 }));
    return { hex: toHex(payload), readings };
  }),
});

/** The factors from the units that zigbee2mqtt declares to those of the models. */
const UNITS = { '°C': 1, '%': 1, ppm: 1, hPa: 100, mbar: 100, kPa: 1000, V: 1, mV: 0.001, A: 1, mA: 0.001, W: 1, kW: 1000, Wh: 1, kWh: 1000 };

/** Describes a mapping of zigbee2mqtt, with an example for each unit in which a device that has the member `mark` sends a member. */
const zigbee = (mapping, mark, members) => ({
  mapping,
  name: 'zigbee-herdsman-converters',
  examples() {
    const { prepareDefinition } = library('zigbee-herdsman-converters');
    const models = new Map();
    for (const { model, exposes } of library('zigbee-herdsman-converters/devices/index').default.map(prepareDefinition)) {
      const all = typeof exposes === 'function' ? exposes({ isDummyDevice: true }, {}) : exposes;
      if (!all.some(({ property }) => property === mark)) continue;
      for (const { property, unit } of all.filter((it) => it.property in members && it.unit in UNITS)) {
        models.set(`${property} ${unit}`, [...(models.get(`${property} ${unit}`) ?? []), model]);
      }
    }
    return [...models].map(([key, names]) => {
      const [member, unit] = key.split(' ');
      const message = {};
      const readings = Object.entries(members).map(([name, { property, typical, part, units }]) => {
        const sent = name === member ? unit : units[0];
        message[name] = typical / UNITS[sent];
        const skipped = units.includes(sent) ? undefined : `${name} in ${sent}, from ${names.length} models such as ${names[0]}`;
        return reading(property, typical, { part, skipped });
      });
      return { hex: toHex(JSON.stringify(message)), readings };
    });
  },
});

const SOURCES = [
  ...DEVICES.map((device) => ({ mapping: device.mapping, name: device.decoder.split('/').at(-1), examples: () => decoded(device) })),
  {
    mapping: 'climate/lwm2m-tlv',
    name: 'lwm2m-codec',
    examples: () => repeat(() => {
      // The library takes a whole number for an integer, which this resource is not.
      const values = times(1, 3, () => celsius(1) + 0.25);
      const instances = Object.fromEntries(values.map((value, index) => [index, { 5601: -40.5, 5700: value, 5701: 'Cel' }]));
      const readings = values.map((value, index) => reading('Temperature', value, { part: index ? String(index) : '' }));
      return { hex: toHex(library('lwm2m-codec').encode('tlv', '/3303', instances)), readings };
    }),
  },
  {
    mapping: 'machine-state/opcua-json',
    name: 'node-opcua-json',
    examples: () => repeat(() => {
      const { JsonEncodingScheme, opcuaJsonEncodeDataValue } = library('node-opcua-json');
      const value = pick(0, celsius(1));
      const status = pick('Good', 'Good', 'UncertainLastUsableValue', 'BadSensorFailure');
      const time = stored(0);
      const data = new (library('node-opcua-data-value').DataValue)({
        value: { dataType: pick('Int16', 'Int32', 'Float', 'Double'), value },
        statusCode: library('node-opcua-status-code').StatusCodes[status],
        sourceTimestamp: new Date(time * 1000),
      });
      const skipped = status === 'Good' ? undefined : 'a status that is not good';
      return { hex: toHex(JSON.stringify(opcuaJsonEncodeDataValue(data, JsonEncodingScheme.Compact, []))), readings: [reading('Temperature', value, { time, skipped })] };
    }),
  },
  sparkplug('climate/sparkplug-climate', 'Temperature', ''),
  sparkplug('machine-state/sparkplug-machine', 'Spindle/Temperature', 'Spindle'),
  zigbee('climate/zigbee2mqtt-climate', 'temperature', {
    temperature: { property: 'Temperature', typical: -18.5, units: ['°C'] },
    temperature_probe: { property: 'Temperature', typical: -18.5, part: 'probe', units: ['°C'] },
    humidity: { property: 'RelativeHumidity', typical: 45, units: ['%'] },
    pressure: { property: 'AtmosphericPressure', typical: 101_300, units: ['hPa', 'mbar'] },
    co2: { property: 'mole_fraction_of_carbon_dioxide_in_air', typical: 600, units: ['ppm'] },
    voltage: { property: 'Voltage', typical: 3, units: ['mV'] },
  }),
  zigbee('energy-meter/zigbee2mqtt-plug', 'energy', {
    energy: { property: 'ActiveEnergy', typical: 12_000, units: ['kWh'] },
    power: { property: 'ActivePower', typical: 1_500, units: ['W'] },
    voltage: { property: 'Voltage', typical: 230, units: ['V'] },
    current: { property: 'ElectricCurrent', typical: 6.5, units: ['A'] },
  }),
  python('climate/lwm2m-climate', 'kpn-senml'),
  python('cold-chain/senml-tracker', 'kpn-senml'),
  python('energy-meter/dlms-kamstrup', 'amshan'),
  python('energy-meter/dlms-push', 'amshan'),
  python('energy-meter/eastron-sdm120', 'sdm-modbus'),
  python('energy-meter/lwm2m-power', 'kpn-senml'),
  python('energy-meter/modbus-registers', 'pymodbus'),
  python('energy-meter/sunspec-inverter', 'pysunspec2'),
  python('machine-state/opcua-uadp', 'asyncua'),
  python('position/lwm2m-location', 'kpn-senml'),
  python('smart-meter/ocpp', 'the schemas of OCPP'),
  python('smart-meter/ocpp-j', 'the schemas of OCPP'),
];

// Comparison

/** Returns the readings that `pervade mapping run` prints, and what else it says. */
function run(mapping, payload, ...flags) {
  const { stdout, stderr, error } = spawnSync(pervade, ['mapping', 'run', mapping, payload, ...flags], { encoding: 'utf8' });
  if (error) throw error;
  return { readings: stdout.split('\n').filter(Boolean).map((line) => JSON.parse(line)), stderr };
}

const scratch = mkdtempSync(join(tmpdir(), 'vendor-decoders-'));
const subjects = new Map();
/** Returns the subject of a part of the device such as `1#L2`, or of the device itself if the name is empty. */
function subjectOf(part) {
  if (!subjects.has(part)) {
    const [mapping, payload] = ['mapping.json', 'payload.json'].map((name) => join(scratch, name));
    const [outer, inner] = part.split('#');
    const observations = [{ property: 'urn:n', constant: 1, subject: { part: '$.inner' } }];
    const content = { value: '$', subject: { part: { value: '$.outer', absent: [''] } }, mapping: { format: 'Json', observations } };
    writeFileSync(mapping, JSON.stringify({ format: 'Json', model: { iri: 'urn:m', properties: [{ iri: 'urn:n' }] }, content }));
    writeFileSync(payload, JSON.stringify({ outer, inner }));
    subjects.set(part, run(mapping, payload).readings[0].subject);
  }
  return subjects.get(part);
}

/** Compares two readings. A number may differ by the rounding of the model, or of a decoder that keeps two decimals. */
function isSame(theirs, ours, exponents) {
  const time = ours.timeSource === 'message' ? undefined : Date.parse(ours.time) / 1000;
  if (!ours.property.endsWith(`/${theirs.property}`) || ours.subject !== subjectOf(theirs.part) || time !== theirs.time) return false;
  if (typeof theirs.value === 'string') return ours.value === theirs.value;
  if (theirs.property === 'geo') return ['latitude', 'longitude'].every((name) => Math.abs(ours.value[name] - theirs.value[name]) < 1e-7);
  const hasTwoDecimals = Math.abs(theirs.value * 100 - Math.round(theirs.value * 100)) < 1e-6;
  return Math.abs(ours.value - theirs.value) <= 0.501 * 10 ** exponents.get(ours.property) + (hasTwoDecimals ? 0.005 : 0);
}

/** Compares a mapping with one decoder, and returns the number of payloads that differ without a reason. */
function compare({ mapping, name, examples }) {
  const model = JSON.parse(readFileSync(join(MODELS, mapping, '../model.json'), 'utf8'));
  const exponents = new Map(model.properties.map(({ iri, exponent = 0 }) => [iri, exponent]));

  const skipped = new Map();
  let equal = 0;
  let faults = 0;
  for (const { port, hex, readings } of examples()) {
    const flags = port === undefined ? [] : ['--port', String(port)];
    const { readings: surplus, stderr } = run(join(MODELS, `${mapping}.mapping.json`), `0x${hex}`, ...flags);
    const missing = [];
    for (const theirs of readings.filter(({ value }) => value !== undefined)) {
      const index = surplus.findIndex((ours) => isSame(theirs, ours, exponents));
      if (theirs.skipped) skipped.set(theirs.skipped, (skipped.get(theirs.skipped) ?? 0) + 1);
      else if (index < 0) missing.push(theirs);
      else equal += surplus.splice(index, 1).length;
    }
    if (missing.length + surplus.length > 0 && faults++ < 3) {
      console.log(`DIFFERS ${mapping} 0x${hex} ${flags.join(' ')}\n  decoder: ${JSON.stringify(missing)}\n  mapping: ${JSON.stringify(surplus)}\n  ${stderr}`);
    }
  }
  const reasons = [...skipped].map(([reason, number]) => `; ${number} skipped: ${reason}`).join('');
  console.log(`${mapping} (${name}): ${equal} values are equal, ${faults} payloads differ${reasons}`);
  return equal === 0 ? faults + 1 : faults;
}

let faults = 0;
for (const source of SOURCES) {
  try {
    faults += compare(source);
  } catch (error) {
    console.log(`FAILED ${source.name}, so ${source.mapping} is not compared: ${error.message}`);
    faults += 1;
  }
}
for (const file of readdirSync(MODELS, { recursive: true }).filter((name) => name.endsWith('.mapping.json'))) {
  const name = file.replace('.mapping.json', '');
  if (SOURCES.some(({ mapping }) => mapping === name)) continue;
  const reason = Object.keys(OTHERS).find((it) => OTHERS[it].includes(name));
  console.log(reason ? `${name}: not compared (${reason})` : `UNKNOWN ${name}: add its decoder to this script`);
  faults += reason ? 0 : 1;
}
rmSync(scratch, { recursive: true });
console.log(`seed ${seed}: ${faults} faults`);
process.exitCode = faults > 0 ? 1 : 0;

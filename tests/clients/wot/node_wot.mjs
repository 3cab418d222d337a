// Serves one node-wot thing per protocol, and prints their descriptions as one line of JSON: node_wot.mjs BROKER
import coap from '@node-wot/binding-coap';
import http from '@node-wot/binding-http';
import mqtt from '@node-wot/binding-mqtt';
import core from '@node-wot/core';

const [uri] = process.argv.slice(2);
// Without a static address, a description has a form for each address of this machine.
core.Helpers.setStaticAddress('127.0.0.1');
const servers = {
  HTTP: new http.HttpServer({ port: 0 }), CoAP: new coap.CoapServer({ port: 0 }), MQTT: new mqtt.MqttBrokerServer({ uri }),
};

async function serve(protocol, server) {
  const servient = new core.Servient();
  servient.addServer(server);
  const wot = await servient.start();
  const thing = await wot.produce({
    id: `urn:example:node-wot:${protocol}`, title: `node-wot-${protocol}`,
    // Observing a property over CoAP crashes this process: github.com/eclipse-thingweb/node-wot/issues/1233.
    properties: { level: { type: 'integer', observable: true, 'pervade:follow': protocol !== 'CoAP' } },
    actions: { double: { input: { type: 'integer' }, output: { type: 'integer' } } },
    events: { doubled: { data: { type: 'integer' } } },
  });
  let level = 1;
  thing.setPropertyReadHandler('level', async () => level);
  thing.setPropertyWriteHandler('level', async (input) => {
    level = await input.value();
    await thing.emitPropertyChange('level');
  });
  thing.setActionHandler('double', async (input) => {
    const doubled = 2 * (await input.value());
    thing.emitEvent('doubled', doubled);
    return doubled;
  });
  await thing.expose();
  return [protocol, thing.getThingDescription()];
}

// The libraries also write to stdout, so the reader looks for the line that is JSON.
const things = await Promise.all(Object.entries(servers).map(([protocol, server]) => serve(protocol, server)));
console.log(JSON.stringify(Object.fromEntries(things)));

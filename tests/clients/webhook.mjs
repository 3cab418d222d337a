// Verifies and parses recorded webhook requests with the JavaScript SDKs. Reads `[{headers, body}]` and a secret, and prints the
// data of each event. tests/sinks runs it.
import { readFileSync } from 'node:fs';
import { HTTP } from 'cloudevents';
import { Webhook } from 'standardwebhooks';

const webhook = new Webhook(process.argv[2]);
const events = JSON.parse(readFileSync(0, 'utf8')).map(({ headers, body }) => {
  webhook.verify(body, headers);
  const event = HTTP.toEvent({ headers, body });
  event.validate();
  return { id: event.id, time: event.time, data: event.data };
});
console.log(JSON.stringify(events));

/** Extracts the displayed fields from a W3C Thing Description. The input is untrusted and may have any shape. */

export interface Affordance {
  name: string;
  kind: "property" | "action" | "event";
  text: string;
  unit: string;
  /** The schemes and hosts of the affordance's forms, with their MQTT topics. */
  endpoints: string[];
}

export interface Description {
  /** Whether the document is the Thing Model of a fleet. */
  isFleet: boolean;
  title: string;
  text: string;
  manufacturer: string;
  affordances: Affordance[];
}

const text = (value: unknown): string => (typeof value === "string" ? value : "");
const object = (value: unknown): Record<string, unknown> => (value && typeof value === "object" ? (value as Record<string, unknown>) : {});

const KINDS = { properties: "property", actions: "action", events: "event" } as const;

export function readDescription(json: string): Description {
  let thing: Record<string, unknown> = {};
  try {
    thing = object(JSON.parse(json));
  } catch {
    // Treat invalid JSON as an empty description.
  }
  const affordances = Object.entries(KINDS).flatMap(([member, kind]) =>
    Object.entries(object(thing[member])).map(([name, value]): Affordance => {
      const described = object(value);
      const forms = Array.isArray(described.forms) ? described.forms.map(object) : [];
      const endpoints = [...new Set(forms.map((form) => endpointOf(form, text(thing.base))).filter(Boolean))];
      return { name, kind, text: text(described.description) || text(described.title), unit: text(described.unit), endpoints };
    }),
  );
  return { isFleet: [thing["@type"]].flat().includes("tm:ThingModel"), title: text(thing.title), text: text(thing.description), manufacturer: text(object(thing.manufacturer).name) || text(thing.manufacturer), affordances };
}

function endpointOf(form: Record<string, unknown>, base: string): string {
  const server = endpoint(text(form.href), base);
  const path = text(form.href).match(/^mqtts?:\/\/[^/]*\/([^?]*)/)?.[1];
  const topic = text(form["mqv:filter"]) || text(form["mqv:topic"]) || path;
  return server && topic ? `${server}/${topic}` : server;
}

function endpoint(address: string, base: string): string {
  const url = URL.parse ? URL.parse(address, base || undefined) : null;
  const found = url ? [url.protocol, url.host] : [address.split("//")[0], address.split("/")[2]];
  return found[1] ? `${found[0]}//${found[1]}` : "";
}

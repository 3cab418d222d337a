/** A JSON-RPC client for the node that served the explorer. Calls made in the same tick are sent as one batch. */

/** A JSON-RPC error returned by the node. */
export class NodeError extends Error {
  constructor(
    message: string,
    readonly code: number,
    readonly data?: unknown,
  ) {
    super(message);
  }
}

/** The node did not respond. */
export class UnreachableError extends Error {
  constructor() {
    super("The node is not responding.");
  }
}

interface PendingCall {
  method: string;
  params: unknown[];
  resolve: (value: never) => void;
  reject: (reason: Error) => void;
}

interface RpcResponse {
  id: number;
  result?: unknown;
  error?: { code: number; message: string; data?: unknown };
}

/** The maximum number of calls per batch, which is below the node's limit. */
const BATCH_MAX = 200;
const TIMEOUT_MS = 20_000;

let pending: PendingCall[] = [];

/** Calls a method. Throws `NodeError` if the node returns an error, or `UnreachableError` if it does not respond. */
export function call<T>(method: string, params: unknown[] = []): Promise<T> {
  return new Promise((resolve, reject) => {
    if (pending.length === 0) setTimeout(flush);
    pending.push({ method, params, resolve, reject });
  });
}

function flush(): void {
  const all = pending;
  pending = [];
  for (let first = 0; first < all.length; first += BATCH_MAX) void send(all.slice(first, first + BATCH_MAX));
}

async function send(calls: PendingCall[]): Promise<void> {
  const batch = calls.map(({ method, params }, id) => ({ jsonrpc: "2.0", id, method, params }));
  let replies: RpcResponse[];
  try {
    const response = await fetch(".", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(batch),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const reply = (await response.json()) as RpcResponse | RpcResponse[];
    // If the node rejects the whole batch, it sends a single response.
    replies = Array.isArray(reply) ? reply : calls.map((_, id) => ({ ...reply, id }));
  } catch {
    for (const { reject } of calls) reject(new UnreachableError());
    return;
  }
  const byId = new Map(replies.map((reply) => [reply.id, reply]));
  calls.forEach(({ resolve, reject }, id) => {
    const reply = byId.get(id);
    if (!reply) reject(new UnreachableError());
    else if (reply.error) reject(new NodeError(reply.error.message, reply.error.code, reply.error.data));
    else resolve(reply.result as never);
  });
}

import type { Message } from './device.js';

const identity = ({ thing, sequence }: Message) => `${thing} ${sequence}`;

/**
 * The newest `capacity` messages that a broker or gateway has not acknowledged, in memory. Send all of `pending()` after
 * each reading and reconnection. No message counts twice.
 */
export class ResendBuffer {
  readonly capacity: number;
  readonly #messages = new Map<string, Message>();

  constructor(capacity = 10_000) {
    this.capacity = capacity;
  }

  /** Adds a message. If the buffer was full, removes and returns the oldest one. */
  push(message: Message): Message | undefined {
    this.#messages.set(identity(message), message);
    if (this.#messages.size <= this.capacity) return undefined;
    const [oldest = message] = this.#messages.values();
    this.acknowledge(oldest);
    return oldest;
  }

  /** Returns the messages to send, oldest first. */
  pending(): Message[] {
    return [...this.#messages.values()];
  }

  /** Removes a message that has arrived, if the buffer still has it. */
  acknowledge(message: Message): void {
    this.#messages.delete(identity(message));
  }
}

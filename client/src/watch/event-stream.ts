import { RESPONSE_BYTES_MAX, TOO_LARGE, TransportError } from '../transport/transport.ts';

export interface ServerEvent {
  event?: string;
  data?: string;
  id?: string;
}

/** Parses server-sent events as a coordinator writes them: one line for each field. An event that is cut off is never returned. */
export class EventParser {
  readonly #decoder = new TextDecoder();
  #partialLine = '';
  #fields: ServerEvent = {};

  /** Returns the events that this chunk completes. */
  push(chunk: Uint8Array): ServerEvent[] {
    const lines = this.#decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = this.#partialLine + lines[0];
    this.#partialLine = lines.pop() as string;
    if (this.#partialLine.length > RESPONSE_BYTES_MAX) throw new TransportError(TOO_LARGE, true);
    const events: ServerEvent[] = [];
    for (const ended of lines) {
      const line = ended.endsWith('\r') ? ended.slice(0, -1) : ended;
      const field = /^(event|data|id)(?:: ?|$)/.exec(line);
      if (field !== null) this.#fields[field[1] as keyof ServerEvent] = line.slice(field[0].length);
      if (line !== '') continue;
      events.push(this.#fields);
      this.#fields = {};
    }
    return events;
  }
}

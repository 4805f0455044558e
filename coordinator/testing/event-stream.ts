import { onTestFinished } from 'vitest';

export interface SentEvent {
  readonly event: string;
  readonly id?: string;
  readonly data: Record<string, unknown>;
}

export interface EventStream {
  readonly response: Response;
  /** The events so far. */
  readonly events: readonly SentEvent[];
  /** Resolves when the server has ended the stream, or `close` was called. */
  readonly ended: Promise<void>;
  close(): void;
}

/** Collects the server-sent events of a URL until the test ends. */
export async function openStream(url: string, headers: Record<string, string> = {}): Promise<EventStream> {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const response = await fetch(url, { headers, signal: abort.signal });
  if (!response.ok || response.body === null) throw new Error(`${response.status}: ${await response.text()}`);
  const events: SentEvent[] = [];
  const collect = async (texts: AsyncIterable<string>): Promise<void> => {
    let rest = '';
    for await (const text of texts) {
      const blocks = (rest + text).split('\n\n');
      rest = blocks.pop() ?? '';
      events.push(...blocks.map(eventOf));
    }
  };
  const ended = collect(response.body.pipeThrough(new TextDecoderStream())).catch((error: unknown) => {
    if (!abort.signal.aborted) throw error;
  });
  return { response, events, ended, close: () => abort.abort() };
}

function eventOf(block: string): SentEvent {
  const [, event, id, data] = /^event: (\w+)\n(?:id: ?(\S*)\n)?data: ([^\n]+)$/.exec(block) ?? [];
  if (event === undefined || data === undefined) throw new Error(`not an event: ${block}`);
  return { event, ...(id !== undefined && { id }), data: JSON.parse(data) };
}

/** Returns the changes among the events as `key=value`, or as the key and its status if that is not 200. */
export function changesIn({ events }: EventStream): string[] {
  return events
    .filter(({ event }) => event === 'change')
    .map(({ data: { key, status, valueBase64 } }) =>
      status === 200 ? `${String(key)}=${atob(String(valueBase64))}` : `${String(key)} ${String(status)}`,
    );
}

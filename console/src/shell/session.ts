import type { ConsoleSettings } from '@circlet/api/console.ts';
import { type Circlet, connect } from '@circlet/client/index.ts';
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';

export type Right = 'read' | 'write' | 'list' | 'admin';

/** What every page needs: the client, what the coordinator offers, and what the token may do. */
export interface Session {
  /** Sends the token, and never retries: a page shows a failure at once, and polls again. */
  readonly circlet: Circlet;
  readonly settings: ConsoleSettings;
  /** Whether the token has `admin` on `*`, which node details and the ring need. */
  readonly isOperator: boolean;
  /** The buckets of the token's grants. A name that ends in `*` is a prefix. */
  readonly bucketPatterns: readonly string[];
  readonly may: (right: Right, bucket: string) => boolean;
  /** Reads a route that the client has no call for. */
  readonly getJson: <T>(path: string, signal?: AbortSignal) => Promise<T>;
}

export const SessionContext = createContext<Session | undefined>(undefined);

export function useSession(): Session {
  const session = useContext(SessionContext);
  if (session === undefined) throw new Error('A page was rendered outside a session.');
  return session;
}

export async function loadSettings(signal: AbortSignal): Promise<ConsoleSettings> {
  return await readJson(connect({ url: location.origin }), '/console/settings.json', signal);
}

export function newSession(settings: ConsoleSettings): Session {
  const circlet = connect({ url: location.origin, retry: false });
  return {
    circlet,
    settings,
    isOperator: true,
    bucketPatterns: ['*'],
    may: () => true,
    getJson: (path, signal) => readJson(circlet, path, signal),
  };
}

async function readJson<T>(circlet: Circlet, path: string, signal?: AbortSignal): Promise<T> {
  const { body } = await circlet.raw.request({ path, signal });
  return JSON.parse(new TextDecoder().decode(body)) as T;
}

import { type Circlet, type CircletError, connect } from 'circlet/client';
import { all, union } from '../../client/testing/helpers.ts';
import type { Command, Driver, Reply } from './driver.ts';

const clients = new Map<string, Circlet>();
const unlocks = new Map<string, () => void>();

export const javascriptDriver: Driver = (command, reply) => {
  perform(command, reply).then(
    (result) => reply({ result }),
    ({ code, outcome, message }: CircletError) =>
      reply({ error: { code, unknown: outcome === 'unknown', message } }),
  );
};

async function perform(command: Command, reply: (reply: Reply) => void): Promise<unknown> {
  const { bucket, key, range, ttl: ttlSeconds } = command;
  const value = command.value as number[];
  const client = clients.get(command.client) ?? connect({ url: command.urls, token: command.token });
  clients.set(command.client, client);
  const options = { ttlSeconds, deadlineMs: command.deadline && command.deadline * 1000 };
  const atomic = client.atomic<number[]>(bucket, options);
  const keys = command.atomic
    ? atomic
    : client.bucket<number[]>(bucket, { ...options, merge: command.merge ? union : undefined });
  const calls: Record<Command['op'], () => unknown> = {
    get: () => keys.get(key),
    set: async () =>
      void (await (command.replace
        ? client.raw.put(bucket, key, JSON.stringify(value), { replace: true })
        : keys.set(key, value))),
    delete: () => keys.delete(key),
    touch: () => keys.touch(key),
    ttl: async () => (await keys.getEntry(key))?.ttlSeconds,
    add: () => keys.update(key, (old: number[] = []) => union([old, value])),
    rewrite: async () => void (await keys.update(key, (old: number[] = []) => old, { keepTtl: true })),
    increment: () => atomic.increment(key, Number(command.value), { max: command.max }),
    swap: async () => (await atomic.compareAndSet(key, await atomic.getEntry(key), value)) !== undefined,
    remove: async () => {
      const entry = await atomic.getEntry(key);
      return entry && (await atomic.compareAndDelete(key, entry));
    },
    keys: () => all(keys.keys(range)),
    items: () => all(keys.entries(range)),
    watch: async () => {
      for await (const change of keys.watch({ ...range, onStatus: ({ current }) => reply({ current }) }))
        reply({ event: [change.type, change.key, change.value ?? null] });
    },
    lock: async () => {
      await using lock = await atomic.lock(key, { ttlSeconds, waitMs: command.wait && command.wait * 1000 });
      const onLost = (): void => reply({ event: 'lost' });
      reply({ event: String(lock.token) });
      lock.signal.addEventListener('abort', onLost);
      await new Promise<void>((resolve) => unlocks.set(command.client, resolve));
      lock.signal.removeEventListener('abort', onLost);
    },
    turn: () => atomic.withLock(key, ({ token }) => String(token), { ttlSeconds }),
    unlock: () => unlocks.get(command.client)?.(),
    close: () => client.close(),
  };
  return await calls[command.op]();
}

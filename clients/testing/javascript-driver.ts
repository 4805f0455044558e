import {
  type AtomicBucket,
  type Circlet,
  CircletError,
  connect,
  type Entry,
  type Lock,
  type LockHolder,
  type Transaction,
  type TransactionAttempt,
  type TransactionError,
  UNCHANGED,
} from 'circlet/client';
import { all, union } from '../../client/testing/helpers.ts';
import type { Command, Driver, Reply } from './driver.ts';

type WithId = Record<'id', number | bigint>;

const clients = new Map<string, Circlet>();
const locks = new Map<string, Lock>();
const unlocks = new Map<string, () => void>();

export const javascriptDriver: Driver = (command, reply) => {
  perform(command, reply).then(
    (result) => reply({ result }),
    ({ code, outcome, message, key, holder }: TransactionError) =>
      reply({ error: { code, unknown: outcome === 'unknown', message, key, holder: holderOf(holder) } }),
  );
};

const NAMED = {
  '~standard': {
    version: 1,
    validate: (value: unknown) =>
      'name' in Object(value) ? { value: value as never } : { issues: [{ message: 'It has no name.' }] },
  },
} as const;

const holderOf = (holder: LockHolder | undefined): string[] =>
  holder ? [String(holder.token), holder.value] : [];

const entryOf = (entry: Partial<Entry<unknown>> | undefined): object | null =>
  entry
    ? {
        ...entry,
        revision: String(entry.revision ?? 0),
        expiresAt: entry.expiresAt ? Date.parse(entry.expiresAt) : 0,
      }
    : null;

const versionOf = (text = '') => (text.startsWith('"') ? { etag: text } : { revision: BigInt(text) });

function conditionOf(text: string | undefined): object {
  if (text === undefined) return {};
  if (text === 'absent') return { ifAbsent: true };
  if (text === 'exists') return { ifMatch: '*' };
  return text.startsWith('"') ? { ifMatch: text } : { ifRevision: BigInt(text) };
}

async function addSteps(
  client: Circlet,
  tx: Transaction | TransactionAttempt,
  command: Command,
): Promise<void> {
  let read: { id?: unknown } | undefined;
  for (const { op, key, copy, ...step } of command.steps ?? []) {
    const keys: AtomicBucket<unknown> = client.atomic(step.bucket ?? command.bucket, {
      schema: step.schema ? NAMED : undefined,
    });
    const ttl = { ttlSeconds: step.ttl, keepTtl: step.keepTtl };
    const value = copy ? { whole: read, nested: { inner: read }, id: { ref: read?.id } }[copy] : step.value;
    if (op === 'get' && 'get' in tx) read = (await tx.get(keys, key)) as typeof read;
    else if (op === 'get') {
      const entry = await keys.getEntry(key);
      tx.check(keys, key, entry);
      read = entry?.value as typeof read;
    } else if (op === 'set' || op === 'create') tx[op](keys, key, value, ttl);
    else if (op === 'patch')
      tx.patch(
        keys,
        key,
        [
          { op: 'set', path: ['field'], value },
          { op: 'increment', path: ['n'], by: 1 },
        ],
        ttl,
      );
    else if (op === 'delete') tx.delete(keys, key);
    else if (op === 'increment') tx.increment(keys, key, Number(value), { ...ttl, max: step.max });
    else if (op === 'checkLock' && step.if) tx.checkLock(keys, key, BigInt(step.if));
    else if (op === 'checkLock') tx.checkLock(locks.get(command.client) as Lock);
    else if (step.if === 'exists') tx.checkExists(keys, key);
    else tx.check(keys, key, step.if === 'absent' ? undefined : versionOf(step.if));
  }
}

async function commit(client: Circlet, command: Command): Promise<object> {
  const tx = client.transaction();
  await addSteps(client, tx, command);
  const done = await tx.commit({ idempotencyKey: command.idempotencyKey });
  const counter = done.counter(client.atomic(command.bucket), command.key) ?? 0;
  return { etag: done.etag ?? '', revision: String(done.revision ?? 0), counter };
}

function transfer(client: Circlet, { bucket, value }: Command): Promise<unknown> {
  const [keys, amount] = [client.atomic<number>(bucket), Number(value)];
  return client.transact(async (tx) => {
    const balances = async () => [(await tx.get(keys, 'a')) ?? 0, (await tx.get(keys, 'b')) ?? 0] as const;
    const [a, b] = await balances();
    if (amount > 0) tx.set(keys, 'a', a - amount).set(keys, 'b', b + amount);
    if (a < amount) throw new CircletError('Too poor.', { code: 'too_poor' });
    return await balances();
  });
}

async function perform(command: Command, reply: (reply: Reply) => void): Promise<unknown> {
  const {
    bucket,
    key,
    range,
    ttl: ttlSeconds,
    keepTtl,
    idempotencyKey,
    contentType,
    meta,
    keys: names = [],
  } = command;
  const value = command.value as number[];
  const client = clients.get(command.client) ?? connect({ url: command.urls, token: command.token });
  clients.set(command.client, client);
  const schema = command.schema ? NAMED : undefined;
  const options = { ttlSeconds, schema, deadlineMs: command.deadline && command.deadline * 1000 };
  const atomic = client.atomic<number[]>(bucket, options);
  const keys = command.atomic
    ? atomic
    : client.bucket<number[]>(bucket, {
        ...options,
        ...command.quorum,
        merge: command.merge ? union : undefined,
      });
  const condition = conditionOf(command.if);
  const kind = { atomic: command.atomic };
  const calls: Record<Command['op'], () => unknown> = {
    get: () => keys.get(key),
    set: async () =>
      void (await (command.replace || command.if || meta
        ? client.raw.put(bucket, key, JSON.stringify(value), {
            ...kind,
            ...condition,
            contentType,
            meta,
            replace: !command.atomic,
          })
        : keys.set(key, value, { keepTtl }))),
    delete: () => (idempotencyKey ? atomic.delete(key, { idempotencyKey }) : keys.delete(key)),
    touch: () => keys.touch(key, condition),
    ttl: async () => (await keys.getEntry(key))?.ttlSeconds,
    add: () => keys.update(key, (old: number[] = []) => union([old, value])),
    rewrite: async () => void (await keys.update(key, (old: number[] = []) => old)),
    increment: () => atomic.increment(key, Number(command.value), { max: command.max, idempotencyKey }),
    swap: async () => {
      const expected = command.if ? versionOf(command.if) : await atomic.getEntry(key);
      return (await atomic.compareAndSet(key, expected, value)) !== undefined;
    },
    remove: async () => {
      const entry = command.if ? versionOf(command.if) : await atomic.getEntry(key);
      return entry && (await atomic.compareAndDelete(key, entry));
    },
    keys: () => all(keys.keys(range)),
    items: async () => (await all(keys.entries(range))).map(([name, each]) => [name, each]),
    readable: async () => {
      const listed = keys.entries({
        ...range,
        onError: (error, name) => reply({ event: [name, (error as CircletError).code] }),
      });
      return (await all(listed)).map((entry) => entry.key);
    },
    nextId: async () => {
      const records = command.atomic ? client.atomic<WithId>(bucket) : client.bucket<WithId>(bucket);
      await records.update(key, (old: WithId | undefined) => ({ id: BigInt(String(old?.id)) + 1n }));
      return String((await records.get(key))?.id);
    },
    watch: async () => {
      for await (const change of keys.watch({ ...range, onStatus: ({ current }) => reply({ current }) }))
        reply({ event: [change.type, change.key, change.value ?? null] });
    },
    lock: async () => {
      await using lock = await atomic.lock(key, {
        ttlSeconds,
        waitMs: command.wait && command.wait * 1000,
        value: command.value as string | undefined,
      });
      locks.set(command.client, lock);
      const onLost = (): void => reply({ event: 'lost' });
      reply({ event: String(lock.token) });
      lock.signal.addEventListener('abort', onLost);
      await new Promise<void>((resolve) => unlocks.set(command.client, resolve));
      lock.signal.removeEventListener('abort', onLost);
    },
    turn: () => atomic.withLock(key, ({ token }) => String(token), { ttlSeconds }),
    unlock: () => unlocks.get(command.client)?.(),
    has: () => keys.has(key),
    entry: async () => ({
      ...(await client.raw.get(bucket, key, kind)).siblings[0],
      ...entryOf(await keys.getEntry(key)),
    }),
    entries: async () =>
      (await client.raw.keyPage(bucket, { ...kind, values: true })).objects.map((read) =>
        entryOf({ ...read.siblings[0], ...read } as Entry<unknown>),
      ),
    folders: async () => {
      const page = await client.raw.keyPage(bucket, { ...kind, ...range, delimiter: '/' });
      const sorted = [...page.keys, ...page.prefixes].toSorted();
      return range?.reverse ? sorted.toReversed() : sorted;
    },
    getMany: async () => Object.fromEntries(await keys.getMany(names)),
    setMany: () => keys.setMany(names.map((name) => [name, value] as const)),
    deleteMany: () => keys.deleteMany(names),
    deleteAll: () => keys.deleteAll(range),
    keep: () => keys.update(key, () => UNCHANGED),
    take: () => atomic.take(key),
    put: async () => entryOf(await atomic.set(key, value)),
    patch: async () =>
      entryOf(await atomic.patch(key, [{ op: 'set', path: ['field'], value }], { ...condition, ttlSeconds })),
    request: async () => {
      const headers = { 'content-type': 'application/json' };
      const { status, body } = await client.raw.request({
        method: command.method,
        path: command.path ?? '',
        headers,
        body: command.value as string | undefined,
      });
      return [status, new TextDecoder().decode(body)];
    },
    follow: async () => {
      for await (const change of keys.watch({
        cursor: command.cursor,
        onStatus: ({ cursor }) => reply({ event: cursor ?? '' }),
      }))
        reply({ event: entryOf(change) });
    },
    holder: async () => holderOf(await atomic.holder(key)),
    watchHolder: async () => {
      for await (const holder of atomic.watchHolder(key)) reply({ event: holderOf(holder) });
    },
    setLockValue: () => locks.get(command.client)?.setValue(command.value as string),
    commit: () => commit(client, command),
    transact: () => client.transact((tx) => addSteps(client, tx, command)),
    snapshot: async () => (await client.snapshot(names.map((name) => [atomic, name] as const))).map(entryOf),
    transfer: () => transfer(client, command),
    close: () => client.close(),
  };
  return await calls[command.op]();
}

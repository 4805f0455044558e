import { CircletError, ConflictError, connect } from '../src/index.ts';

/** What `runtimes.long.test.ts` runs in every runtime. It may use only what all of them have. */
export interface Setup {
  readonly url: string;
  /** Nothing listens here. */
  readonly deadUrl: string;
  /** A proxy that loses the first two responses to a PUT, and never responds to a DELETE. */
  readonly faultyUrl: string;
  /** A proxy that loses the first response to each write of a key named `cut-…`, and then stores `newer` after a delete. */
  readonly relayUrl: string;
  readonly bucket: string;
}

// Workers forbid timers, random numbers and I/O while a module loads.
connect({ url: 'http://127.0.0.1' }).bucket('created-on-load');
connect({ url: 'http://127.0.0.1' }).atomic('created-on-load');

async function failureOf(call: Promise<unknown>): Promise<CircletError> {
  const error = await call.then(
    () => new Error('the call succeeded'),
    (thrown: unknown) => thrown,
  );
  if (error instanceof CircletError) return error;
  throw error;
}

/** Returns what it observed, as JSON for the test to compare. */
export async function run({
  url,
  deadUrl,
  faultyUrl,
  relayUrl,
  bucket,
}: Setup): Promise<Record<string, unknown>> {
  const circlet = connect({ url: [deadUrl, url], token: () => 'a-token' });
  const { raw } = circlet;
  const values = circlet.bucket(bucket);
  const other = connect({ url }).bucket(bucket);
  const seen: Record<string, unknown> = {};

  // The other client sends the same request each time, so a cache would answer it.
  const history = [await other.get('k')];
  for (const value of [{ city: 'Zürich 🏔' }, 'second', undefined, 'third']) {
    await (value === undefined ? values.delete('k') : values.set('k', value));
    history.push(await other.get('k'));
  }
  seen['history'] = history.map((value) => value ?? 'missing');

  const numbers = circlet.bucket<number>(bucket, { merge: (siblings) => Math.max(...siblings) });
  const { signal } = new AbortController();
  await Promise.all(Array.from({ length: 20 }, () => numbers.update('count', (n = 0) => n + 1, { signal })));
  seen['count'] = await numbers.get('count');

  await raw.put(bucket, 'count', '30');
  const conflict = await failureOf(values.get('count'));
  seen['siblings'] =
    conflict instanceof ConflictError && (conflict.values as number[]).toSorted((a, b) => a - b);
  seen['merged'] = await numbers.get('count');

  const texts = circlet.bucket(`${bucket}-keys`, { format: 'text' });
  for (const key of ['%', '%2E%2E', '../x', 'a b', 'a/b', 'é']) await texts.set(key, key);
  const keys: string[] = [];
  for await (const key of texts.keys()) keys.push(key);
  seen['keys'] = keys;
  seen['present'] = [await texts.has('%'), await texts.has('x'), await texts.touch('%', { ttlSeconds: 500 })];
  seen['dotKey'] = (await failureOf(texts.set('..', ''))).code;

  const files = circlet.bucket(`${bucket}-files`, { format: 'bytes' });
  const large = Uint8Array.from({ length: 400_000 }, (_, i) => i % 251);
  await files.setMany([['large', large]]);
  await files.set('empty', new Uint8Array());
  const copies = [await files.get('large'), (await files.getMany(['large'])).get('large')];
  seen['bytes'] = copies.map(
    (copy) => copy?.length === large.length && large.every((byte, i) => byte === copy[i]),
  );
  seen['empty'] = (await files.get('empty'))?.length;

  const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
  const written = await raw.put(bucket, 'meta', 'v', {
    meta: { source: 'signup' },
    ttlSeconds: 500,
    traceparent,
  });
  const { siblings, etag, explanation } = await raw.get(bucket, 'meta', { explain: true });
  seen['headers'] = {
    traceId: written.traceId,
    sameEtag: etag !== undefined && etag === written.etag,
    meta: siblings[0]?.meta,
    expires: (siblings[0]?.ttlSeconds ?? 0) > 400,
    explained: explanation?.operations[0]?.does,
  };
  // Without the dead URL: in a worker or a browser, an attempt there would leave the outcome unknown.
  const { code, outcome, traceId } = await failureOf(
    connect({ url }).raw.put(bucket, 'meta', 'v', {
      context: written.context,
      ifMatch: '"other"',
      traceparent,
    }),
  );
  seen['problem'] = { code, outcome, traceId };

  const faulty = connect({ url: faultyUrl }).bucket<number>(bucket);
  await faulty.update('retried', (n = 0) => n + 1);
  seen['retried'] = await other.get('retried');
  seen['aborted'] = (await failureOf(faulty.delete('retried', { signal: AbortSignal.timeout(1_000) }))).code;

  const counters = circlet.atomic<number>(bucket);
  seen['atomic'] = await counters.withLock('lock', async ({ token }) => ({
    token: typeof token,
    created: [await counters.create('n', 1), await counters.create('n', 2)].map(Boolean),
    sum: await counters.increment('n', 2),
    updated: await counters.update('n', (n = 0) => n * 2),
  }));

  const lock = await counters.lock('lock');
  const waiter = (async () => {
    await using next = await connect({ url }).atomic(bucket).lock('lock');
    return next.token > lock.token;
  })();
  while (!(await counters.has('.circlet-lock-queue:lock')));
  await lock.release();
  seen['handover'] = [await waiter, await counters.has('lock')];
  await other.get('k');
  (globalThis as { Bun?: { gc(isFull: boolean): void } }).Bun?.gc(true);
  seen['released'] = (lock.signal.reason as CircletError | undefined)?.code;

  // Each write follows a read, so that it goes over a reused connection, on which a runtime may repeat it.
  const relayed = connect({ url: relayUrl, retry: false });
  const cut = async (write: () => Promise<unknown>): Promise<unknown> => {
    await relayed.raw.get(bucket, 'warm');
    return await write().catch((error: CircletError) => error.outcome === 'unknown' || error);
  };
  await raw.put(bucket, 'cut-old', '"old"');
  const results = [
    await cut(async () => (await relayed.atomic(bucket).increment('cut-count')) === 1),
    await cut(async () => (await relayed.atomic(bucket).create('cut-name', 'mine')) !== undefined),
    await cut(() => relayed.raw.put(bucket, 'cut-put', '1').then(() => true)),
    await cut(() => relayed.raw.delete(bucket, 'cut-old').then(() => true)),
  ];
  seen['lostResponses'] = {
    results,
    stored: [await counters.get('cut-count'), await other.get('cut-put'), await other.get('cut-old')],
  };

  const flags = circlet.bucket(`${bucket}-flags`);
  await flags.set('a', 'Zürich 🏔');
  const changes: unknown[] = [];
  for await (const { type, value } of flags.watch({ key: 'a' })) {
    changes.push(value ?? type);
    if (type === 'delete') break;
    await flags.delete('a');
  }
  let onChange!: () => void;
  const changed = new Promise<void>((resolve) => (onChange = resolve));
  const mirror = await flags.mirror({ onChange });
  await flags.set('b', 2);
  await changed;
  const idle = flags.watch({ key: 'b' });
  await idle.next();
  const waiting = idle.next();
  circlet.close();
  seen['watch'] = { changes, mirrored: [...mirror], ended: [mirror.closed, (await waiting).done] };

  const batching = connect({ url, autoBatch: true });
  const name = `${bucket}-batched`;
  const handles = [batching.bucket(name), batching.atomic(name)];
  await Promise.all(handles.map((handle) => handle.set('k', 'Zürich 🏔')));
  const reads = await Promise.all([false, true].map((atomic) => batching.raw.get(name, 'k', { atomic })));
  // The second call begins while the first is in flight, so it waits for the end of its turn.
  const first = handles[0]?.get('k');
  await new Promise((resolve) => setTimeout(resolve));
  const both = await Promise.all([first, handles[1]?.get('k')]);
  seen['batched'] = { values: both, traces: new Set(reads.map((read) => read.traceId)).size };

  const dead = await failureOf(connect({ url: deadUrl, retry: false }).raw.put(bucket, 'private-key', 'v'));
  seen['dead'] = { code: dead.code, namesKey: dead.message.includes('private-key') };
  return seen;
}

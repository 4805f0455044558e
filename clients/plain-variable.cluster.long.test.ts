import { seedOrNew } from '@circlet/shared/testing/cases.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { type ShortFault, ShortFaults } from '@circlet/cluster/testing/short-faults.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { BatchError, ConflictError, connect } from 'circlet/client';
import { expect, it, onTestFinished } from 'vitest';
import { installDrivers } from './testing/drivers.ts';
import { PlainVariable, type Store } from './testing/plain-variable.ts';
import * as stores from './testing/stores.ts';

const DRIVERS = await installDrivers();
const SHORT_FAULTS = 12;
const FAULTS_MAX = 30;
/** After nine tenths of the timeout, a silent node is down. A busy machine can make a restart that long. */
const SHORT_MS_MAX = 4_000;
/** For how long after a fault the processes may still be reconnecting. */
const AFTERMATH_MS = 1_500;

function storesAt(urls: readonly string[]): Map<string, Store> {
  const all = new Map<string, Store>();
  for (const bucket of ['plain', 'lww', 'expiring'] as const) {
    const place = { urls, bucket };
    for (const [name, driver] of Object.entries(DRIVERS)) {
      all.set(`${name} in ${bucket}`, stores.clientStore(driver, place));
      if (bucket === 'expiring') all.set(`${name} with atomic keys`, stores.clientStore(driver, place, true));
    }
    all.set(`setMany in ${bucket}`, stores.batchStore(place));
    all.set(`raw batches in ${bucket}`, stores.rawBatchStore(place));
  }
  return all
    .set('Keyv', stores.keyvStore({ urls, bucket: 'plain' }))
    .set('unstorage', stores.unstorageStore({ urls, bucket: 'expiring' }))
    .set('express-session', stores.sessionStore({ urls, bucket: 'plain' }))
    .set('express-rate-limit', stores.rateLimitStore({ urls, bucket: 'plain' }));
}

interface Trial {
  readonly variable: PlainVariable;
  readonly beganMs: number;
  readonly endedMs: number;
  error: unknown;
}

const errorOf = (work: Promise<void>): Promise<unknown> => work.catch((error: unknown) => error);

/** Runs one variable after another. A key whose call has failed is left, because that write may still be applied. */
async function useKeys(name: string, store: Store, random: Prng, isOver: () => boolean): Promise<Trial[]> {
  const trials: Trial[] = [];
  while (!isOver()) {
    const variable = new PlainVariable(store, `${name} ${trials.length}`, random);
    const beganMs = performance.now();
    const error = await errorOf(variable.run());
    trials.push({ variable, beganMs, endedMs: performance.now(), error });
  }
  return trials;
}

/** A batch's error hides the values of a conflict. */
function textOf(error: unknown): string {
  const [cause = error] = error instanceof BatchError ? error.errors.values() : [];
  return cause instanceof ConflictError ? `conflict of ${JSON.stringify(cause.values)}` : String(cause);
}

const isShort = ({ beganMs, endedMs }: ShortFault): boolean => endedMs - beganMs <= SHORT_MS_MAX;

const faultsDuring = (trial: Trial, faults: readonly ShortFault[]): ShortFault[] =>
  faults.filter(({ beganMs, endedMs }) => beganMs < trial.endedMs && trial.beganMs < endedMs + AFTERMATH_MS);

it.each([
  { storage: 3, failing: 'NATS' },
  { storage: 5, failing: 'NATS' },
  { storage: 3, failing: 'up to three processes at once' },
  { storage: 5, failing: 'up to three processes at once' },
])(
  'on $storage nodes, a key with one writer is a plain variable through stalls and restarts of $failing',
  { timeout: 600_000 },
  async ({ storage, failing }) => {
    const cluster = await startLocalCluster({ storage, coordinators: 2, vnodes: 16 });
    onTestFinished(() => cluster.down());
    for (const [bucket, properties] of Object.entries(stores.BUCKETS))
      await connect({ url: cluster.urls }).raw.setBucket(bucket, properties);
    // A coordinator that restarts has all properties, whereas a running one can be five seconds behind.
    for (const url of cluster.urls)
      await expect
        .poll(async () => (await connect({ url }).raw.put('lww', 'probe', '')).lastWriteWins, {
          timeout: 30_000,
        })
        .toBe(true);
    const { nats, coordinators, storage: nodes } = cluster.layout;
    const names = (failing === 'NATS' ? nats : [...nats, ...coordinators, ...nodes]).map(({ name }) => name);
    const seed = seedOrNew(1);
    const faults = new ShortFaults(cluster.supervisor, { names, atOnceMax: 3, seed });
    const isOver = (): boolean =>
      faults.history.filter(isShort).length >= SHORT_FAULTS ||
      faults.history.length >= FAULTS_MAX ||
      faults.hasFailed;
    const trials = await Promise.all(
      [...storesAt(cluster.urls)].map(([name, store], i) => useKeys(name, store, new Prng(seed + i), isOver)),
    );
    await faults.stop();

    // The clients give up within seconds while no coordinator accepts connections.
    const excuses = (fault: ShortFault, { error }: Trial): boolean =>
      !isShort(fault) ||
      (/^(unreachable|no_response)$/.test(String((error as { code?: string }).code)) &&
        coordinators.every(({ name }) => fault.description.includes(name)));
    const [wrong, excused]: [object[], object[]] = [[], []];
    for (const trial of trials.flat()) {
      trial.error ??= await errorOf(trial.variable.check());
      if (trial.error === undefined) continue;
      const during = faultsDuring(trial, faults.history);
      const { key, calls } = trial.variable;
      const report = { key, calls: calls.join(', '), error: textOf(trial.error), during };
      (during.some((fault) => excuses(fault, trial)) ? excused : wrong).push(report);
    }
    const short = faults.history.filter(isShort).length;
    const summary = `seed ${seed}: ${trials.flat().length} keys, ${excused.length} excused; ${short} of ${faults.history.length} faults were short`;
    process.stdout.write(`${summary}\n${excused.map((each) => `${JSON.stringify(each)}\n`).join('')}`);
    expect(wrong, summary).toEqual([]);
    expect(short, summary).toBeGreaterThanOrEqual(SHORT_FAULTS / 2);
  },
);

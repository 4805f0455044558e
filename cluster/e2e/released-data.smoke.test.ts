import { cpSync, mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { areTorn } from '@circlet/storage/backup/catalog.ts';
import { findNamedBackup } from '@circlet/storage/backup/find-backup.ts';
import { restoreBackup } from '@circlet/storage/backup/restore-backup.ts';
import { DEFAULT_ENGINE, engineFor } from '@circlet/storage/engines/data-directory.ts';
import { expect, it, vi } from 'vitest';
import { callCli } from '../../cli/testing/in-process.ts';
import { untilRefilled } from '../src/drill.ts';
import { secretsIn, startEmbedded } from '../src/embedded.ts';
import { unpack } from '../testing/released-data/archive.ts';
import { type Fixture, FIXTURES, manifestsIn, NODES } from '../testing/released-data/fixtures.ts';
import {
  ACCOUNTS,
  type Answers,
  ATOMIC,
  BUCKET,
  type Kind,
  ORDINARY,
  readKeys,
  type Recorded,
  send,
  SETTINGS,
  transfer,
  urlOf,
} from '../testing/released-data/sample.ts';

const KEYS = { kv: ORDINARY, atomic: ATOMIC };
/** A TTL is rounded to seconds, and a loaded machine delays its response. */
const EXPIRY_TOLERANCE_MS = 60_000;

const root = temporaryFolder();

function unpacked({ commit }: Fixture): string {
  const folder = mkdtempSync(join(root, commit));
  unpack(commit, folder);
  return folder;
}

async function serve(dataDir?: string) {
  const cluster = await startEmbedded({
    dataDir,
    version: 'test',
    log: () => undefined,
    fatal: (error) => expect.unreachable(String(error)),
  });
  return { url: cluster.url, [Symbol.asyncDispose]: () => cluster.stop() };
}

async function getJson(url: string): Promise<unknown> {
  return await (await fetch(url)).json();
}

/** Checks that the cluster lists and returns the sample's keys of one kind, and returns its answers. */
async function expectValues(url: string, kind: Kind): Promise<Answers> {
  const answers = await readKeys(url, kind, KEYS[kind]);
  const values = Object.entries(answers).map(([key, answer]) => [key, answer.values]);
  expect(Object.fromEntries(values)).toEqual(KEYS[kind]);
  const present = Object.keys(KEYS[kind]).filter((key) => KEYS[kind][key]?.length !== 0);
  expect(await getJson(`${url}/v1/${kind}/${BUCKET}`)).toMatchObject({ keys: present.toSorted() });
  return answers;
}

/** Checks that the keys have the tags, times and revisions that the release gave them. */
async function expectAsRecorded(url: string, kind: Kind, recorded: Answers): Promise<void> {
  const answers = await expectValues(url, kind);
  for (const [key, { values, etag, lastModified, revision, expiresAt }] of Object.entries(recorded)) {
    if (values.length === 1) expect(answers[key], key).toMatchObject({ etag, lastModified, revision });
    const drift = (answers[key]?.expiresAt ?? 0) - (expiresAt ?? 0);
    expect(Math.abs(drift), `the expiry of ${key}`).toBeLessThan(EXPIRY_TOLERANCE_MS);
  }
}

/** Writes each key with the context or the tag that the release issued. */
async function expectReplaceable(url: string, kind: Kind, recorded: Answers): Promise<void> {
  for (const [key, { context, etag }] of Object.entries(recorded)) {
    const ofAtomic = etag === null ? { 'if-none-match': '*' } : { 'if-match': etag };
    const ofOrdinary = context === null ? {} : { 'circlet-context': context };
    const headers = { 'content-type': 'text/plain', ...(kind === 'kv' ? ofOrdinary : ofAtomic) };
    await send(urlOf(url, kind, key), { method: 'PUT', headers, body: 'replaced' });
  }
  for (const [key, { values, revision }] of Object.entries(await readKeys(url, kind, recorded))) {
    expect(values, key).toEqual([{ type: 'text/plain', bytes: 'replaced' }]);
    if (kind === 'atomic')
      expect(BigInt(revision ?? 0), key).toBeGreaterThan(BigInt(recorded[key]?.revision ?? 0));
  }
}

/** Checks that no transfer is lost or half applied, and that the interrupted ones do not block the next. */
async function expectWholeTransfers(url: string, acknowledged: number): Promise<void> {
  expect(acknowledged).toBeGreaterThan(0);
  // A commit that had reached only one node can take effect between two reads. This write decides it first.
  await transfer(url);
  const balances = ACCOUNTS.map((key) => getJson(urlOf(url, 'atomic', key, 'bank')));
  const [debit, credit] = await Promise.all(balances);
  expect(credit).toBeGreaterThan(acknowledged);
  expect(debit).toBe(-Number(credit));
}

const kindsOf = ({ isFirst }: Fixture): readonly Kind[] => (isFirst ? ['kv'] : ['kv', 'atomic']);

async function expectWhole(
  url: string,
  fixture: Fixture,
  folder: string,
  source: keyof Recorded['transfers'],
) {
  const recorded = JSON.parse(readFileSync(join(folder, 'answers.json'), 'utf8')) as Recorded;
  expect(await getJson(`${url}/v1/buckets`)).toMatchObject({ buckets: [SETTINGS] });
  for (const kind of kindsOf(fixture)) {
    expect(Object.keys(recorded[kind])).toEqual(Object.keys(KEYS[kind]));
    await expectAsRecorded(url, kind, recorded[kind]);
    await expectReplaceable(url, kind, recorded[kind]);
  }
  if (fixture.hasTransfers) await expectWholeTransfers(url, recorded.transfers[source]);
}

async function expectStoresToOpen(fixture: Fixture): Promise<void> {
  // The proof gets a copy of its own, because opening a store replays its WAL.
  const proof = unpacked(fixture);
  for (const node of NODES) fixture.proveStore(join(proof, 'data', node));

  const folder = unpacked(fixture);
  await using cluster = await serve(join(folder, 'data'));
  await expectWhole(cluster.url, fixture, folder, 'store');
}

const cases = (includes: (fixture: Fixture) => boolean) =>
  FIXTURES.filter(includes).map((fixture) => [fixture.title, fixture] as const);

it.for(cases(({ isFirst }) => !isFirst))('an export imports whole: %s', async ([, fixture]) => {
  const file = join(unpacked(fixture), 'export.jsonl');
  await using cluster = await serve();
  expect(await callCli(['import', BUCKET, file, '--url', cluster.url])).toMatchObject({ code: 0 });
  for (const kind of kindsOf(fixture)) await expectValues(cluster.url, kind);
});

it.for(cases(({ setup }) => setup === 'rocksdb'))('RocksDB stores open whole: %s', async ([, fixture]) => {
  // An embedded cluster knows only the default engine.
  const engine = await engineFor(join(unpacked(fixture), 'data/storage-0')).load();
  using _ = vi.spyOn(DEFAULT_ENGINE, 'load').mockResolvedValue(engine);
  await expectStoresToOpen(fixture);
});

// A refill or a removal spends seconds waiting for timers, so these tests wait together.
vi.setConfig({ maxConcurrency: FIXTURES.length });

it.concurrent.for(cases(({ setup }) => setup !== 'rocksdb'))(
  'SQLite stores open whole: %s',
  async ([, fixture]) => {
    await expectStoresToOpen(fixture);
  },
);

it.concurrent.for(cases(({ proveBackup }) => proveBackup !== undefined))(
  'a backup restores whole: %s',
  async ([, fixture]) => {
    const folder = unpacked(fixture);
    const manifests = manifestsIn(join(folder, 'backups'));
    fixture.proveBackup?.(manifests);

    const { parts } = await findNamedBackup(join(folder, 'backups', manifests[0]?.partOf?.name ?? ''));
    expect(parts).toHaveLength(manifests.length);
    expect(areTorn(parts)).toBe(false);
    const dataDir = join(folder, 'restored');
    cpSync(join(folder, 'data/secrets'), join(dataDir, 'secrets'));
    const { clusterKey } = secretsIn(dataDir);
    await restoreBackup(DEFAULT_ENGINE, { parts, dataDir: join(dataDir, 'storage-0'), clusterKey });

    await using cluster = await serve(dataDir);
    await untilRefilled(cluster.url);
    await expectWhole(cluster.url, fixture, folder, 'backup');
  },
);

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import type { KeyPage, Sibling as ClientSibling } from '@circlet/client/index.ts';
import { type Body, decodeBody } from '@circlet/coordinator/core/request/body.ts';
import {
  decodeRegistry,
  EMPTY_REGISTRY,
  isEmpty,
  mergeRegistries,
  propertiesOf,
  type Registry,
} from '@circlet/coordinator/service/buckets/registry.ts';
import { REGISTRY_KEY } from '@circlet/coordinator/service/buckets/stored-registry.ts';
import { partOf } from '@circlet/coordinator/service/representation.ts';
import { atomicKey, isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasExpired, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import { asOf, isExpired } from '@circlet/shared/causality/expiry.ts';
import { emptyState, type KeyState, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { keyAfter, prefixEnd } from '@circlet/shared/protocol/listing.ts';
import { fullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { filledStore } from '@circlet/storage/backup/restore-backup.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import type { Locator, Store } from '@circlet/storage/core/store/store.ts';
import { sayWarning } from '../../output/terminal.ts';
import type { Catalog } from '../../support/catalog.ts';
import { backupAt, withProgress } from './inspect.ts';

type KeyedObject = Pick<KeyPage['objects'][number], 'key' | 'siblings' | 'omitted' | 'revision'>;

export interface BackedUpBuckets {
  catalog(): Catalog;
  /** Returns the keys of one kind as a read would show them now, in the order of a listing. */
  objects(bucket: string, isAtomic: boolean): Iterable<KeyedObject>;
}

/**
 * Reads a backup through, and merges the replicas of the wanted keys in a temporary store. So memory is bounded, and a
 * damaged backup is refused before any key is returned. Without `only`, all buckets are wanted.
 */
export async function openBuckets(
  location: string,
  only: string | undefined,
  prefix: string,
): Promise<BackedUpBuckets> {
  const { kind, parts } = await backupAt(location);
  if (kind === 'node')
    sayWarning(
      `this is a backup of ${parts[0].manifest.node} alone, so it lacks the keys that only other nodes had.`,
    );
  const startOf = (bucket: string, isAtomic: boolean): Uint8Array =>
    (isAtomic ? atomicKey : fullKey)(Buffer.from(bucket), Buffer.from(prefix));
  const wanted = only === undefined ? undefined : [startOf(only, false), startOf(only, true), REGISTRY_KEY];
  const includes = ({ key }: Locator): boolean =>
    wanted?.some((start) => Buffer.compare(key.subarray(0, start.length), start) === 0) ?? true;

  const folder = mkdtempSync(join(tmpdir(), 'circlet-export-'));
  // The store lasts as long as the command, however that ends.
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  // Nothing compares this store's digests, so it needs no secret.
  const clusterKey = sipKey(new Uint8Array(16));
  const store = await withProgress(parts, (progress) =>
    filledStore(join(folder, 'store'), { parts, clusterKey, includes, progress }),
  );
  const generation = Buffer.from(parts[0]?.manifest.partOf?.generation ?? '', 'hex').toString('latin1');
  const registry = registryIn(store);
  return {
    catalog: () => ({
      withData: bucketsIn(store),
      withProperties: [...registry.values()]
        .filter((entry) => !isEmpty(entry))
        .map((entry) => ({ bucket: entry.bucket, properties: propertiesOf(entry) })),
    }),
    *objects(bucket, isAtomic) {
      const isLww = registry.get(bucket)?.properties['reconcile'] === LAST_WRITE_WINS;
      for (const at of keysFrom(store, startOf(bucket, isAtomic))) {
        const state = stateAt(store, at);
        const shown = isAtomic ? atomicValueOf(state, generation) : { siblings: siblingsOf(state, isLww) };
        if (shown.siblings.some(({ deleted }) => !deleted))
          yield { key: Buffer.from(splitKey(at.key).key).toString(), omitted: 0, ...shown };
      }
    },
  };
}

/** Jumps from the first key of each bucket to the next bucket. */
function bucketsIn(store: Store): string[] {
  const names = new Set<string>();
  for (let from: Uint8Array = Uint8Array.of(0); ; ) {
    const [first] = store.scanKeys(from, Uint8Array.of(0xff), 1);
    if (first === undefined) return [...names].toSorted();
    const { bucket } = splitKey(first.key);
    // A leading NUL marks the cluster's own keys.
    if (bucket[0] !== 0)
      names.add(Buffer.from(isAtomicKey(first.key) ? bucket.subarray(0, -1) : bucket).toString());
    from = prefixEnd(fullKey(bucket, new Uint8Array(0)));
  }
}

function* keysFrom(store: Store, start: Uint8Array): Generator<Locator> {
  for (let from = start; ; ) {
    const keys = store.scanKeys(from, prefixEnd(start), 1_000);
    yield* keys;
    const last = keys.at(-1);
    if (last === undefined) return;
    from = keyAfter(last.key);
  }
}

function stateAt(store: Store, at: Locator): KeyState {
  const found = store.get('rows', at);
  if (found.kind === 'corrupt') throw new Error('the temporary store of the export is corrupt');
  return found.kind === 'found' ? stateOf(decodeRow(found.value)) : emptyState;
}

function registryIn(store: Store): Registry {
  return liveSiblings(stateAt(store, locate(REGISTRY_KEY)))
    .map(({ body }) => decodeRegistry(decodeBody(body).value))
    .reduce(mergeRegistries, EMPTY_REGISTRY);
}

/** In an `lww` bucket, writes of the same millisecond all stay, because only the cluster's secret decides between them. */
function siblingsOf(state: KeyState, isLww: boolean): readonly ClientSibling[] {
  const nowMs = Date.now();
  const { siblings } = asOf(state, nowMs);
  const latestMs = Math.max(...siblings.map(({ writtenAtMs }) => writtenAtMs));
  return siblings
    .filter((sibling) => !isExpired(sibling, nowMs) && (!isLww || sibling.writtenAtMs === latestMs))
    .map((sibling) => partOf(sibling, '', nowMs))
    .map((part) => clientSibling(part, part.deleted, part.ttlSeconds));
}

function atomicValueOf(state: KeyState, generation: string): Pick<KeyedObject, 'siblings' | 'revision'> {
  const nowMs = Date.now();
  const value = valueOf(registerOf(state, generation));
  const { content } = value;
  if (content === undefined || hasExpired(value, nowMs)) return { siblings: [] };
  const ttlSeconds = content.expiresAtMs && Math.ceil((content.expiresAtMs - nowMs) / 1000);
  return {
    siblings: [clientSibling(decodeBody(content.body), false, ttlSeconds)],
    revision: revisionNumber(value.revision),
  };
}

function clientSibling(body: Body, deleted: boolean, ttlSeconds: number | undefined): ClientSibling {
  const { contentType, value } = body;
  const meta = Object.fromEntries(body.meta);
  return { contentType, value, meta, deleted, ttlSeconds, etag: undefined, lastModified: undefined };
}

import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { decodeBody, encodeBody } from '@circlet/coordinator/core/request/body.ts';
import type { Condition, Failure, NewWrite, Quorum, ReadResult } from '@circlet/coordinator/core/client.ts';
import type { CoordinatorResponse, ClientResponse } from '@circlet/coordinator/core/responses.ts';
import type { NoResponse } from '@circlet/coordinator/core/admin/operator-requests.ts';
import { classify } from '@circlet/coordinator/core/kinds/classify.ts';
import { WriteNumbers } from '@circlet/coordinator/core/write/write-numbers.ts';
import type { ListResponse, ListRequest } from '@circlet/coordinator/core/list/page.ts';
import { must } from '@circlet/shared/assert.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import type { KeyState, Sibling } from '@circlet/shared/causality/key-state.ts';
import { plainTtl } from '@circlet/shared/causality/ttl.ts';
import { sequencedId } from '@circlet/shared/causality/write-id.ts';
import { equalBytes, latin1 } from '@circlet/shared/codec/bytes.ts';
import { siphash } from '@circlet/shared/hash/siphash.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { CLOCK_ERROR_MS, TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { type FullKey, fullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { type PreferenceList, PreferenceLists } from '@circlet/shared/ring/preference-list.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { decodeRow, type Row, stateOf } from '@circlet/storage/core/store/row.ts';
import { writeTrees } from '@circlet/storage/core/store/trees-record.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import type { Table } from '@circlet/storage/core/store/store.ts';
import type { ClientConnection } from '@circlet/coordinator/core/request/origin.ts';
import type { ClientCall } from '../world/call.ts';
import { World } from '../world/world.ts';
import type { WorldOptions } from '../world/world-options.ts';

/** The options of a client request. The quorum defaults are those of the HTTP layer. */
export interface RequestOptions extends Partial<Omit<Quorum, 'withoutOwners' | 'levels'>> {
  readonly key?: FullKey;
  /** The name of the client's token. */
  readonly caller?: string | undefined;
  readonly client?: ClientConnection;
  readonly context?: Context;
  readonly condition?: Condition;
  readonly returnValue?: boolean;
  readonly idempotencyKey?: string;
  readonly sequence?: number;
  readonly ttlSeconds?: number;
  readonly keepsTtl?: boolean;
  /** Writes as with `replace=1`. */
  readonly replaces?: boolean;
  /** Writes as in an `lww` bucket. */
  readonly isLww?: boolean;
  /** Called when the response arrives. */
  readonly onResponse?: (call: ClientCall) => void;
}

/**
 * The result of a read: the live values in alphabetical order, the number of tombstones, and the context for
 * the next write.
 */
export interface Found {
  readonly values: readonly string[];
  readonly tombstones: number;
  readonly context: Context;
}

/**
 * The fixture of the scenario tests: a small simulated cluster and one key.
 *
 * Nodes are named by their role for that key, as in docs/internals/protocol.md: owners A, B, C in slot order,
 * then fallbacks D, E in the order in which they are used.
 */
export class Story {
  readonly world: World;
  readonly key: FullKey;
  readonly owners: readonly string[];
  readonly fallbacks: readonly string[];
  private readonly ring: Ring;
  private readonly lists: PreferenceLists;
  /** The write id issuers, by coordinator and boot. */
  private readonly numbers = new Map<string, WriteNumbers>();

  constructor(options: WorldOptions, name = 'key') {
    this.world = new World(options);
    this.ring = must(this.world.coordinator('p').ring, 'coordinator p has a topology');
    this.lists = new PreferenceLists(this.ring);
    this.key = keyNamed(name);
    const { owners, fallbacks } = this.preferences(this.key);
    this.owners = owners;
    this.fallbacks = fallbacks;
  }

  get A(): string {
    return must(this.owners[0], 'an owner');
  }
  get B(): string {
    return must(this.owners[1], 'a second owner');
  }
  get C(): string {
    return must(this.owners[2], 'a third owner');
  }
  get D(): string {
    return must(this.fallbacks[0], 'a fallback');
  }
  get E(): string {
    return must(this.fallbacks[1], 'a second fallback');
  }

  /** Returns another key of the same vnode, which has the same owners and fallbacks. */
  anotherKey(): FullKey {
    const { vnodes } = this.ring;
    const vnode = vnodeOf(positionOf(this.key), vnodes);
    for (let i = 0; ; i++) {
      const key = keyNamed(`another ${i}`);
      if (vnodeOf(positionOf(key), vnodes) === vnode) return key;
    }
  }

  preferences(key: FullKey): PreferenceList {
    return this.lists.of(vnodeOf(positionOf(key), this.ring.vnodes));
  }

  // ---- client requests ----

  put(via: string, value: string | Uint8Array, options: RequestOptions = {}): ClientCall {
    const bytes = typeof value === 'string' ? new TextEncoder().encode(value) : value;
    const body = encodeBody({ contentType: 'text/plain', meta: [], value: bytes });
    return this.write(via, false, body, options);
  }

  remove(via: string, options: RequestOptions = {}): ClientCall {
    return this.write(via, true, new Uint8Array(0), options);
  }

  get(via: string, options: RequestOptions = {}): ClientCall {
    const { key = this.key, caller, context, onResponse } = options;
    const quorum = this.quorum(via, options);
    return this.world.submit(
      via,
      { kind: 'get', caller, key, quorum, atMs: this.wallMs, atLeast: context },
      onResponse,
    );
  }

  /** A `ttlSeconds` of 0 removes the expiry. */
  touch(via: string, ttlSeconds: number, options: RequestOptions = {}): ClientCall {
    const { key = this.key, client, onResponse } = options;
    const atMs = this.wallMs;
    const expiresAtMs = ttlSeconds === 0 ? Number.POSITIVE_INFINITY : atMs + 1000 * ttlSeconds;
    return this.world.submit(
      via,
      { kind: 'touch', client, key, quorum: this.quorum(via, options), atMs, expiresAtMs, isLww: false },
      onResponse,
    );
  }

  /** Lists one page of the bucket's keys, from the start or from `options.from`. */
  list(via: string, options: Partial<Omit<ListRequest, 'id'>> = {}): ListResponse {
    const from = fullKey(Buffer.from('bucket'), new Uint8Array(0));
    const request = {
      from,
      end: prefixEnd(from),
      limit: 1_000,
      r: 1,
      timeoutMs: TIMEOUT_MS_DEFAULT,
      ...options,
    };
    let response: ListResponse | NoResponse | undefined;
    this.world.list(via, { atMs: this.wallMs, ...request }, (received) => (response = received));
    this.world.until(() => response !== undefined, request.timeoutMs + 1_000);
    if (response?.kind !== 'listed') throw new Error(`the listing failed: ${response?.why ?? 'no response'}`);
    return response;
  }

  /** Runs until the call has a response, and returns it. */
  response(call: ClientCall): CoordinatorResponse {
    const waitMs = call.request.quorum.timeoutMs + 1_000;
    if (this.world.until(() => call.isDone, waitMs) === undefined) throw new Error('no response');
    return must(call.response, 'the call is done');
  }

  /** Runs until the write completes and returns its context. Throws if the write failed. */
  written(call: ClientCall): Context {
    const response = this.response(call);
    if (response.kind !== 'written')
      throw new Error(`expected a successful write, got ${describe(response)}`);
    return response.context;
  }

  /** Runs until the read completes and returns its result. Throws if the read failed. */
  found(call: ClientCall): Found {
    const response = this.response(call);
    if (response.kind !== 'read') throw new Error(`expected a successful read, got ${describe(response)}`);
    return foundIn(response.read);
  }

  /** Runs until the request completes and returns its failure. Throws if the request succeeded. */
  failed(call: ClientCall): Failure {
    const response = this.response(call);
    if (response.kind !== 'failed') throw new Error(`expected a failure, got ${describe(response)}`);
    return response.failure;
  }

  /** Runs long enough for the background work of a request to finish: replication, hints and read repair. */
  settle(ms = 2_000): void {
    this.world.run(ms);
  }

  /** Runs until all hints are delivered and returns how long that took. Throws after `maxMs`. */
  untilDrained(maxMs = 60_000): number {
    const took = this.world.until(() => this.hints() === 0, maxMs);
    if (took === undefined) throw new Error(`${this.hints()} hints were never delivered`);
    return took;
  }

  // ---- disk contents ----

  row(node: string, table: Table = 'rows', key = this.key): Row | undefined {
    const found = this.world.store(node).get(table, locate(key));
    return found.kind === 'found' ? decodeRow(found.value) : undefined;
  }

  stateAt(node: string, table: Table = 'rows', key = this.key): KeyState | undefined {
    const row = this.row(node, table, key);
    return row === undefined ? undefined : stateOf(row);
  }

  /** Returns the live values that a node stores, as an owner or in a hint. */
  holds(node: string, key = this.key): readonly string[] {
    const states = [this.stateAt(node, 'rows', key), this.stateAt(node, 'hints', key)];
    return states.flatMap((state) => (state === undefined ? [] : valuesOf(state)));
  }

  /** Restarts a node as after a restore or a rollback, so that it builds its Merkle trees from its rows. */
  restartWithoutTrees(node: string): void {
    this.world.stop(node);
    const store = this.world.store(node);
    store.begin();
    writeTrees(store, new Uint8Array(0));
    store.commit();
    this.world.start(node);
  }

  /** Makes the entry fail its checksum from now on. */
  corrupt(node: string, table: Table = 'rows', key = this.key): void {
    this.world.corrupt(node, table, locate(key));
  }

  /** Returns whether the row is corrupt, or repaired but not authoritative yet. */
  isSuspect(node: string, key = this.key): boolean {
    const found = this.world.store(node).get('rows', locate(key));
    if (found.kind === 'corrupt') return true;
    return found.kind === 'found' && decodeRow(found.value).suspectSince !== undefined;
  }

  /**
   * Runs until a read may make a corrupt row authoritative again: twice the maximum timeout plus clock error.
   */
  untilRepairable(): void {
    this.world.run(2 * (TIMEOUT_MS_MAX + CLOCK_ERROR_MS));
  }

  /** Runs until every node that has noticed a loss of data counts for reads again. */
  untilRecovered(): void {
    const { world } = this;
    const isRecovering = (node: string) => world.isRunning(node) && world.node(node).isRefilling;
    if (world.until(() => !world.storage.some(isRecovering), 3 * TIMEOUT_MS_MAX) === undefined)
      throw new Error('a node has not recovered');
  }

  /** Counts the hint rows on all disks. */
  hints(): number {
    return this.world.storage.reduce((sum, node) => sum + this.world.store(node).count('hints'), 0);
  }

  ownersOf(key: FullKey): readonly string[] {
    return this.preferences(key).owners;
  }

  /** Describes every dot that identifies two different writes on any nodes (invariant 9). */
  duplicateDots(keys: readonly FullKey[]): readonly string[] {
    const duplicates: string[] = [];
    for (const key of keys) {
      const writes = new Map<string, string>();
      for (const node of this.world.storage) {
        for (const { dots, writeId } of this.stateAt(node, 'rows', key)?.siblings ?? []) {
          for (const { actor, counter } of dots) {
            const dot = `${actor}:${counter}`;
            if ((writes.get(dot) ?? writeId) !== writeId) duplicates.push(`${dot} identifies two writes`);
            writes.set(dot, writeId);
          }
        }
      }
    }
    return duplicates;
  }

  /** Returns whether every owner has a row, and all of them have the same state bytes. */
  ownersAgree(key = this.key): boolean {
    const [first, ...others] = this.ownersOf(key).map((node) => this.row(node, 'rows', key)?.state);
    return first !== undefined && others.every((state) => state !== undefined && equalBytes(state, first));
  }

  /** The true time in milliseconds since 1970. */
  get wallMs(): number {
    return Math.floor(1.8e12 + this.world.nowMs);
  }

  // ---- requests as the HTTP layer builds them ----

  private write(via: string, deleted: boolean, body: Uint8Array, options: RequestOptions): ClientCall {
    const { key = this.key, context, condition, returnValue = false, idempotencyKey, ttlSeconds } = options;
    const ticket = idempotencyKey === undefined ? this.numbersOf(via).issue(key) : undefined;
    const write: NewWrite = {
      writeId: ticket?.writeId ?? this.keyedWriteId(key, options, deleted, body),
      keyed: idempotencyKey !== undefined,
      isSequenced: options.sequence !== undefined,
      deleted,
      writtenAtMs: this.wallMs,
      packedTtl: plainTtl(ttlSeconds),
      check: crc32(body),
      body,
    };
    const quorum = this.quorum(via, options);
    const { keepsTtl = false, isLww = false } = options;
    const writeKind = classify({
      isDelete: deleted,
      context,
      condition,
      replace: options.replaces === true ? { marker: undefined, isRetry: false } : undefined,
      keepsTtl,
      isLww,
      mayOverwrite: () => isLww,
    });
    const kept = keepsTtl ? { endlessTtl: write.packedTtl, endlessId: undefined } : undefined;
    return this.world.submit(
      via,
      {
        kind: 'write',
        caller: options.caller,
        client: options.client,
        key,
        quorum,
        writeKind,
        write,
        context,
        isLww,
        keepsTtl: kept,
        returnValue,
      },
      (call) => {
        ticket?.complete(call.response as ClientResponse);
        options.onResponse?.(call);
      },
    );
  }

  private numbersOf(via: string): WriteNumbers {
    const { world } = this;
    // Drawn for every write, so that the seed's other draws do not depend on when an issuer is replaced.
    const random = new Prng(world.random.id(16).charCodeAt(0) + 256 * this.numbers.size);
    const boot = `${via}/${world.deathsOf(via)}`;
    return this.numbers.getOrInsertComputed(boot, () => new WriteNumbers((bytes) => random.id(bytes)));
  }

  /** Derives a write id from two hashes: one of the idempotency key and one of the content (rule 2). */
  private keyedWriteId(
    key: FullKey,
    { idempotencyKey = '', sequence, context }: RequestOptions,
    deleted: boolean,
    body: Uint8Array,
  ): string {
    const hash = (...parts: (string | number)[]) =>
      latin1(siphash(this.world.clusterKey, new TextEncoder().encode(parts.join('|'))), 0, 8);
    const content = hash('content', body.length, crc32(body), JSON.stringify(context ?? null, withoutKeys));
    if (sequence !== undefined)
      return sequencedId(hash('writer', latin1(key), idempotencyKey), sequence, content);
    return hash('key', latin1(key), idempotencyKey, String(deleted)) + content;
  }

  private quorum(via: string, options: RequestOptions): Quorum {
    const ring = this.world.isRunning(via) ? this.world.coordinator(via).ring : undefined;
    const majority = Math.floor((ring ?? this.ring).topology.replicas / 2) + 1;
    return {
      r: options.r ?? majority,
      withoutOwners: options.r === undefined && options.sloppy !== false ? 'degrade' : 'fail',
      w: options.w ?? majority,
      pr: options.pr ?? 0,
      pw: options.pw ?? 0,
      sloppy: options.sloppy ?? true,
      timeoutMs: options.timeoutMs ?? TIMEOUT_MS_DEFAULT,
      levels: {
        r: options.r === undefined ? 'quorum' : undefined,
        w: options.w === undefined ? 'quorum' : undefined,
      },
    };
  }
}

export function keyNamed(name: string): FullKey {
  const text = new TextEncoder();
  return fullKey(text.encode('bucket'), text.encode(name));
}

export function foundIn({ state: stored, context, atMs }: ReadResult): Found {
  const state = asOf(stored, atMs);
  const tombstones = state.siblings.filter((sibling) => sibling.deleted).length;
  return { values: valuesOf(state), tombstones, context };
}

function valuesOf(state: KeyState): readonly string[] {
  return state.siblings
    .filter((sibling) => !sibling.deleted)
    .map((sibling) => valueOf(sibling))
    .toSorted();
}

/** Returns a sibling's value as text, truncated to `bytesMax` bytes. */
export function valueOf({ body, check }: Sibling, bytesMax = 40): string {
  if (crc32(body) !== check) throw new Error('a body does not match its checksum');
  const { value } = decodeBody(body);
  return new TextDecoder().decode(value.subarray(0, bytesMax));
}

function describe(response: CoordinatorResponse): string {
  return response.kind === 'failed' ? JSON.stringify(response.failure) : response.kind;
}

/** A JSON replacer that drops field names, so that renaming a field does not change what a seed does. */
function withoutKeys(_key: string, value: unknown): unknown {
  return typeof value === 'object' && value !== null ? Object.values(value) : value;
}

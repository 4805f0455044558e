import { assert, must } from '@circlet/shared/assert.ts';
import {
  type Context,
  contextOf,
  contextWith,
  delta,
  emptyContext,
} from '@circlet/shared/causality/context.ts';
import type { Dot } from '@circlet/shared/causality/dot.ts';
import {
  emptyState,
  type KeyState,
  merge,
  type Sibling,
  type WriteId,
} from '@circlet/shared/causality/key-state.ts';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import type { Lead } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import {
  type StoredRow,
  lead,
  type LeadResult,
  mergeInto,
  type MergeResult,
  type Minter,
} from '../src/core/replica/replica.ts';
import { decodeRow, encodeRow, type Row, stateOf } from '../src/core/store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';

/**
 * One key as its replicas and a coordinator see it, for tests of `replica.ts`. Rows are kept encoded, as in a
 * store.
 */
export const DIGEST_KEY = sipKey(new Uint8Array(16).fill(7));
export const KEY = Uint8Array.of(1, 98, 107);
const OWNER = { hintSlots: 0, wallMs: 0 };

/** A write without its dots. */
export type Copy = Omit<Sibling, 'dots'>;

/** Returns the id of write `n`. The ids do not sort in the order of `n`. */
export function writeIdOf(n: number): WriteId {
  return String.fromCharCode((n * 97 + 41) % 256, Math.floor(n / 256), n % 256).padEnd(16, '.');
}

export function copyOf(n: number, more: Partial<Copy> = {}): Copy {
  const { body = new Uint8Array(n % 5).fill(n) } = more;
  return { writeId: writeIdOf(n), deleted: false, writtenAtMs: 1000 + n, check: crc32(body), body, ...more };
}

export function leadOf(copy: Copy, context: Context = emptyContext, more: Partial<Lead> = {}): Lead {
  return {
    id: 1,
    deadlineMs: 1000,
    key: KEY,
    hintSlots: 0,
    keyed: false,
    reconfirms: [],
    ttlSeconds: undefined,
    context,
    siblingsMax: 1000,
    ...copy,
    ...more,
  };
}

let boots = 0;

/** One replica of the key: its row, and the identity of the process that holds it. */
export class Replica {
  readonly node: string;
  boot = '';
  serial = 0;
  monoMs = 1_000;
  bytes: Uint8Array | 'corrupt' | undefined;

  constructor(node: string) {
    this.node = node;
    this.restart();
  }

  get before(): StoredRow {
    return this.bytes instanceof Uint8Array ? decodeRow(this.bytes) : this.bytes;
  }

  get row(): Row {
    const { before } = this;
    assert(before !== undefined && before !== 'corrupt', 'the replica has a row');
    return before;
  }

  get state(): KeyState {
    return this.bytes instanceof Uint8Array ? stateOf(this.row) : emptyState;
  }

  get singleAttempt(): ReadonlySet<WriteId> {
    return new Set(this.bytes instanceof Uint8Array ? idsInMask(this.state, this.row.singleAttempt) : []);
  }

  get minter(): Minter {
    const { node, boot, serial, monoMs } = this;
    return { node, boot, digestKey: DIGEST_KEY, serial, monoMs, epoch: 1 };
  }

  /** Starts a new boot, which keeps nothing but the row. */
  restart(): void {
    this.boot = `BOOT${String(boots++).padStart(7, '0')}`;
    this.serial = 0;
  }

  lead(request: Lead, hintSlots = 0): LeadResult {
    const result = lead(this.before, request, this.minter, { hintSlots, wallMs: 50 });
    if (result.kind === 'led') {
      this.serial = result.serial;
      if (result.row !== undefined) this.bytes = encodeRow(result.row);
    }
    return result;
  }

  merge(state: KeyState, singleAttempt: Iterable<WriteId> = [], othersReadMs?: number): MergeResult {
    const part = { state, requires: [] };
    const result = mergeInto(this.before, part, [...singleAttempt], othersReadMs, this.minter, OWNER);
    if (result.kind === 'vacant') this.bytes = undefined;
    else if (result.kind === 'merged' && result.row !== undefined) this.bytes = encodeRow(result.row);
    return result;
  }
}

/** A write that has been led, as its coordinator sees it. */
export interface Attempted {
  readonly copy: Copy;
  readonly context: Context;
  readonly dots: readonly Dot[];
  /** The state that the coordinator sends to the other replicas. */
  readonly delta: KeyState;
  /** The context that the client receives. */
  readonly returned: Context;
}

/** Leads the write through a replica. */
export function put(at: Replica, copy: Copy, context: Context = emptyContext): Attempted {
  const led = at.lead(leadOf(copy, context));
  assert(led.kind === 'led' && led.outcome !== 'closed', 'the lead holds the write');
  const { dots, writtenAtMs } = led;
  const sent = delta(context, { ...copy, writtenAtMs, dots });
  return { copy, context, dots, delta: sent, returned: contextWith(context, copy.writeId, dots, false) };
}

/** Returns the context that a get from these replicas would return. */
export function seen(...replicas: readonly Replica[]): Context {
  const singleAttempt = new Set(replicas.flatMap((replica) => [...replica.singleAttempt]));
  return contextOf(joined(...replicas.map((replica) => replica.state)), singleAttempt);
}

export function joined(...states: readonly KeyState[]): KeyState {
  return states.reduce((a, b) => merge(a, b, new Set()).state, emptyState);
}

/** Merges each replica's state into the other. */
export function exchange(a: Replica, b: Replica): void {
  const before = a.state;
  a.merge(b.state, b.singleAttempt);
  b.merge(before, a.singleAttempt);
}

/** Returns the write numbers of the siblings, for tests that use numbers below 300. */
export function writes(state: KeyState): readonly number[] {
  const numbers = new Map(Array.from({ length: 300 }, (_, n) => [writeIdOf(n), n]));
  return state.siblings
    .map(({ writeId }) => must(numbers.get(writeId), 'a write of this test'))
    .toSorted((a, b) => a - b);
}

import { contextOf } from '@circlet/shared/causality/context.ts';
import { Host } from '@circlet/shared/host/host.ts';
import type { TransportListener } from '@circlet/shared/host/ports.ts';
import { TimerQueue } from '@circlet/shared/host/timer-queue.ts';
import { must } from '@circlet/shared/assert.ts';
import { decodeFrame, FrameBuilder, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import type { StorageEvent, StorageTimer } from './effects.ts';
import { locate } from './hints/hint-ledger.ts';
import { StorageNode } from './node.ts';
import { type Copy, copyOf, DIGEST_KEY, leadOf, writes } from '../../testing/one-key.ts';
import { CLUSTER, ring, storeWith } from '../../testing/pods.ts';
import { FIVE, KEY, OTHER, refusals } from '../../testing/requests.ts';
import { topologyOf } from '../../testing/ring.ts';
import { decodeRow, stateOf } from './store/row.ts';
import type { Store } from './store/store.ts';

const MARK = 'cluster!';
const ALONE = topologyOf(['a']);

/**
 * A storage machine in a real host, as in a process: frames in, frames out, and a clock that the test
 * advances.
 */
class HostedPod {
  readonly host: Host<StorageEvent, StorageTimer, never>;
  readonly store: Store;
  nowMs = 0;
  private readonly topology: Topology;
  private listener: TransportListener | undefined;
  private readonly due = new TimerQueue<() => void>();
  private replies: Message[] = [];
  private numbers = 0;

  constructor(name: string, boot: string, topology: Topology, store = storeWith(name, topology)) {
    this.topology = topology;
    this.store = store;
    this.host = new Host<StorageEvent, StorageTimer, never>({
      identity: { cluster: CLUSTER, clusterMark: MARK, role: 'storage', name, boot },
      build: (currentBoot) =>
        new StorageNode({
          name,
          boot: currentBoot,
          cluster: CLUSTER,
          clusterKey: DIGEST_KEY,
          store,
          seed: 7,
          founding: undefined,
          hintKeysMax: 1,
          hintBytesMax: 1_000,
          joins: { zone: 'default', weight: 1 },
          repair: undefined,
          version: '1',
        }),
      transport: {
        payloadBytesMax: 1024 * 1024,
        listen: (listener) => {
          this.listener = listener;
        },
        send: (subject, bytes) => {
          if (subject.endsWith(`peer.${name}`)) this.due.push(this.nowMs, () => this.receive(bytes));
          else if (subject.endsWith('reply.p')) this.replies.push(...decodeFrame(bytes).messages);
        },
      },
      clock: { now: () => ({ monoMs: this.nowMs, wallMs: 1_700_000_000_000 + this.nowMs }) },
      scheduler: {
        defer: (run) => this.due.push(this.nowMs, run),
        alarm: (ms, run) => this.due.push(this.nowMs + ms, run),
      },
      transaction: store,
      respond: () => undefined,
      log: () => undefined,
      newBoot: () => 'anotherboot',
      isFatal: () => false,
      fatal: (error) => {
        throw error;
      },
    });
    must(this.listener, 'the host listens').connected(true);
    this.pass(6000);
  }

  /** Builds a frame from a coordinator to this boot. Delivering the same frame again is a duplicate. */
  frame(message: Message, more: Partial<FrameHeader> = {}): Uint8Array {
    const builder = new FrameBuilder();
    const { epoch } = this.topology;
    const topology = ring(this.topology).digest;
    const number = this.numbers++;
    const from = { cluster: MARK, role: 'coordinator' as const, name: 'p', boot: 'coordinator' };
    builder.begin({ ...from, toBoot: this.host.boot, number, epoch, topology, ...more });
    builder.add(message);
    return builder.finish();
  }

  /** Delivers a frame and returns the replies. */
  deliver(frame: Uint8Array): readonly Message[] {
    this.replies = [];
    this.receive(frame);
    this.pass(0);
    return this.replies;
  }

  pass(ms: number): void {
    const untilMs = this.nowMs + ms;
    for (let next = this.due.nextMs; next !== undefined && next <= untilMs; next = this.due.nextMs) {
      this.nowMs = Math.max(this.nowMs, next);
      this.due.pop(next)?.();
    }
    this.nowMs = untilMs;
  }

  lead(copy: Copy, more: Partial<MessageOf<'lead'>> = {}): MessageOf<'lead'> {
    return { kind: 'lead', ...leadOf(copy), key: KEY, deadlineMs: this.nowMs + 5000, ...more };
  }

  stored(table: 'rows' | 'hints' = 'rows', key = KEY) {
    const found = this.store.get(table, locate(key));
    return found.kind === 'found' ? stateOf(decodeRow(found.value)) : undefined;
  }

  private receive(bytes: Uint8Array): void {
    must(this.listener, 'the host listens').frame(bytes);
  }
}

describe('a lead request that the bus delivers twice (rule 14)', () => {
  // @rule 14
  it('a duplicate lead frame mints nothing, even if the write was superseded and its id forgotten', () => {
    const a = new HostedPod('a', 'firstboot00', ALONE);
    const frame = a.frame(a.lead(copyOf(1)));
    expect(a.deliver(frame)).toMatchObject([{ kind: 'leadReply', outcome: 'minted' }]);
    const state = must(a.stored(), 'the key is stored');
    // The write is single-attempt, so its id is not kept when it is superseded: leading it again would
    // resurrect it.
    const context = contextOf(state, new Set([copyOf(1).writeId]));
    a.deliver(a.frame(a.lead(copyOf(2), { context })));
    const after = must(a.stored(), 'the key is stored');
    expect(writes(after)).toEqual([2]);
    expect(after.supersededIds).toEqual([]);
    expect(a.deliver(frame)).toEqual([]);
    expect(a.stored()).toEqual(after);
  });

  // The first copy finds this fallback full of hints, so the client learns that nothing was written. Then one
  // hint is delivered, and the second copy arrives.
  it('a duplicate of a refused lead frame is dropped, even if the write could now succeed', () => {
    const e = new HostedPod('e', 'firstboot00', FIVE);
    e.deliver(e.frame(e.lead(copyOf(1), { key: OTHER, hintSlots: 1 })));
    const frame = e.frame(e.lead(copyOf(2), { hintSlots: 1 }));
    expect(refusals(e.deliver(frame))).toEqual(['busy']);
    const found = e.store.get('hints', locate(OTHER));
    const { digest } = decodeRow(found.kind === 'found' ? found.value : new Uint8Array(0));
    const a = { role: 'storage', name: 'a', boot: 'aaaaaaaaaaa' } as const;
    e.deliver(e.frame({ kind: 'hintPull', id: 1, after: new Uint8Array(0) }, a));
    e.deliver(e.frame({ kind: 'hintAck', entries: [{ key: OTHER, digest }] }, a));
    expect(e.store.count('hints')).toBe(0);
    expect(e.deliver(frame)).toEqual([]);
    expect(e.store.count('hints')).toBe(0);
    // A real retry comes in a new frame, whatever its request id.
    expect(e.deliver(e.frame(e.lead(copyOf(2), { hintSlots: 1 })))).toMatchObject([{ outcome: 'minted' }]);
  });

  it('a restarted node refuses a duplicate lead frame as wrong_boot, and still holds the write', () => {
    const first = new HostedPod('a', 'firstboot00', ALONE);
    const frame = first.frame(first.lead(copyOf(1)));
    first.deliver(frame);
    const second = new HostedPod('a', 'secondboot0', ALONE, first.store);
    expect(refusals(second.deliver(frame))).toEqual(['wrong_boot']);
    expect(second.stored()).toEqual(first.stored());
  });

  it('a duplicate lead frame that arrives after its sender is forgotten is refused as expired', () => {
    const a = new HostedPod('a', 'firstboot00', ALONE);
    const frame = a.frame(a.lead(copyOf(1), { deadlineMs: a.nowMs + TIMEOUT_MS_MAX }));
    a.deliver(frame);
    const after = a.stored();
    // The coordinator sends nothing in between, so the host forgets it.
    for (const waitMs of [TIMEOUT_MS_MAX, TIMEOUT_MS_MAX, 10 * TIMEOUT_MS_MAX]) {
      a.pass(waitMs);
      expect(['', 'expired']).toContain(refusals(a.deliver(frame)).join());
      expect(a.stored()).toEqual(after);
    }
    expect(refusals(a.deliver(a.frame(a.lead(copyOf(1), { deadlineMs: 1 }))))).toEqual(['expired']);
  });
});

import type { AtomicResult } from '@circlet/coordinator/core/atomic/contract.ts';
import type { ClientConnection } from '@circlet/coordinator/core/request/origin.ts';
import { must } from '@circlet/shared/assert.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Command, Json } from '../../checks/atomic/model.ts';
import { contentOf, topValueOf } from '../../checks/atomic/stored.ts';
import type { World } from '../../world/world.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { actionOf, atomicKeyNamed, type Writer } from '../atomic-calls.ts';
import { Story } from '../story.ts';

export interface CallOptions extends Partial<Writer> {
  readonly client?: ClientConnection;
  readonly timeoutMs?: number;
  /** How far the coordinator's clock is ahead of the true time. */
  readonly aheadMs?: number;
}

export interface Call {
  result: AtomicResult | undefined;
}

export const put = (value: Json, more: { condition?: string; ttlSeconds?: number } = {}): Command => ({
  kind: 'put',
  value,
  ...more,
});

export const increment = (by = 1, bounds: { min?: number; max?: number } = {}): Command => ({
  kind: 'patch',
  edits: [{ op: 'increment', path: [], by, ...bounds }],
});

/** Covers the longest timeout, and the time for which a scenario holds a request. */
const RESULT_MS_MAX = 120_000;
/** The time in which coordinators notice that a node is gone or back. */
const DETECTION_MS = 4_000;

/** A small cluster, and the requests for one of its atomic keys. */
export class AtomicCalls {
  readonly story: Story;
  readonly world: World;
  key: FullKey = atomicKeyNamed('key');

  constructor(options: Partial<WorldOptions> = {}) {
    this.story = new Story({ seed: 1, storage: 3, coordinators: 3, ...options });
    this.world = this.story.world;
  }

  /** Sends a write, or a get if there is no command. The result appears in the call as the world runs. */
  send(via: string, command: Command | undefined, options: CallOptions = {}): Call {
    const { idempotencyKey, sequence, retryForMs, timeoutMs = TIMEOUT_MS_DEFAULT, aheadMs = 0 } = options;
    const writer =
      idempotencyKey === undefined
        ? undefined
        : { idempotencyKey, retryForMs, ...(sequence !== undefined && { sequence }) };
    const action = actionOf(this.world, command, writer);
    const call: Call = { result: undefined };
    const request = {
      client: options.client,
      key: this.key,
      action,
      atMs: this.story.wallMs + aheadMs,
      timeoutMs,
    };
    this.world.submitAtomic(via, request, ({ result }) => (call.result = result));
    return call;
  }

  /** Runs until the call has a result. */
  result(call: Call): AtomicResult {
    this.world.until(() => call.result !== undefined, RESULT_MS_MAX);
    return must(call.result, 'the coordinator responds');
  }

  run(via: string, command: Command | undefined, options: CallOptions = {}): AtomicResult {
    return this.result(this.send(via, command, options));
  }

  /** Runs a write that must succeed. */
  written(via: string, command: Command, options: CallOptions = {}) {
    const result = this.run(via, command, options);
    if (result.kind !== 'written') throw new Error(`expected a successful write, got ${nameOf(result)}`);
    return result;
  }

  /** Returns the value that a get finds, or else `absent` or the code of its failure. */
  read(via: string, options: CallOptions = {}): Json {
    const result = this.run(via, undefined, options);
    return result.kind === 'found' ? (JSON.parse(contentOf(result.body)) as Json) : nameOf(result);
  }

  /** Returns the top value on the node's disk, or undefined if it has none. */
  holds(node: string): Json | undefined {
    const state = this.story.stateAt(node, 'rows', this.key);
    const content = topValueOf(state, this.world.newest?.generation ?? '')?.value?.content;
    return content === undefined ? undefined : (JSON.parse(content) as Json);
  }

  /** Ends all partitions, then cuts each named coordinator off from these nodes, and lets it notice. */
  cutOff(nodesByCoordinator: Readonly<Record<string, readonly string[]>>): void {
    this.world.heal();
    for (const [via, nodes] of Object.entries(nodesByCoordinator)) this.world.partition(via, nodes);
    this.world.run(DETECTION_MS);
  }

  /** Runs a write that its lead applies and no other node receives. */
  strand(via: string, command: Command, options: CallOptions = {}): AtomicResult {
    const lost = this.world.tap({ from: via, kind: 'vote' }, 'drop');
    const result = this.run(via, command, { timeoutMs: 100, ...options });
    lost.stop();
    return result;
  }
}

/**
 * The fixture of the scenarios about one atomic key. A is the lead that coordinators prefer, and B and C are
 * the other owners, in the order in which they take over.
 */
export class AtomicStory extends AtomicCalls {
  readonly A: string;
  readonly B: string;
  readonly C: string;

  constructor(options: Partial<WorldOptions> = {}) {
    super(options);
    const { lead, owners } = this.story.preferences(this.key);
    const [B, C] = owners.filter((owner) => owner !== lead);
    this.A = lead;
    this.B = must(B, 'a second owner');
    this.C = must(C, 'a third owner');
  }
}

/** Returns the kind of a result, or the code of a failure. */
export function nameOf(result: AtomicResult): string {
  return result.kind === 'failed' ? result.failure.code : result.kind;
}

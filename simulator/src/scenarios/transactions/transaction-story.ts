import { must } from '@circlet/shared/assert.ts';
import { hasIntent } from '@circlet/shared/atomic/register.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { TransactionStep } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Json } from '../../checks/atomic/model.ts';
import { contentOf } from '../../checks/atomic/stored.ts';
import type { Match, Tap } from '../../world/tap.ts';
import type { World } from '../../world/world.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { AtomicCalls, type CallOptions } from '../atomic/atomic-story.ts';
import { atomicKeyNamed } from '../atomic-calls.ts';
import type { Story } from '../story.ts';
import { type KeyCommand, type Result, submit } from './calls.ts';

/** The operations of a transaction in order, by the names of their keys. */
export type Commands = Readonly<Record<string, KeyCommand['command']>>;

export interface TransactionCall {
  result: Result | undefined;
}

const WAIT_MS_MAX = 120_000;

/** The fixture of the scenarios about transactions: a small cluster, and atomic keys by name. */
export class TransactionStory {
  readonly story: Story;
  readonly world: World;
  private readonly atomic: AtomicCalls;
  private readonly keys = new Map<string, FullKey>();

  /** Most scenarios name the steps of a two-phase commit, so joint commits are off by default. */
  constructor(options: Partial<WorldOptions> = {}) {
    this.atomic = new AtomicCalls({ commitsJointly: false, ...options });
    this.story = this.atomic.story;
    this.world = this.atomic.world;
  }

  /** The first keys get different leads, so that a tap can hold the step of one without those of the others. */
  key(name: string): FullKey {
    const known = this.keys.get(name);
    if (known !== undefined) return known;
    const leadOf = (key: FullKey) => this.story.preferences(key).lead;
    const taken = new Set(Array.from(this.keys.values(), leadOf));
    const candidates = Array.from({ length: 32 }, (_, i) => atomicKeyNamed(`${name}-${i}`));
    const key = candidates.find((each) => !taken.has(leadOf(each))) ?? atomicKeyNamed(name);
    this.keys.set(name, key);
    return key;
  }

  /** Returns the requests for a single key, which apply to that key until the next call. */
  alone(name: string): AtomicCalls {
    this.atomic.key = this.key(name);
    return this.atomic;
  }

  /** Sends a transaction, or a read if no key has a command. The result appears in the call as the world runs. */
  send(via: string, commands: Commands, options: CallOptions = {}): TransactionCall {
    const { idempotencyKey, client, timeoutMs = TIMEOUT_MS_DEFAULT, aheadMs = 0, ...terms } = options;
    const writer = idempotencyKey === undefined ? undefined : { idempotencyKey, ...terms };
    const operations = Object.entries(commands).map(([name, command]) => ({ key: this.key(name), command }));
    const call: TransactionCall = { result: undefined };
    submit(
      this.world,
      via,
      operations,
      { writer, client, timeoutMs, atMs: this.story.wallMs + aheadMs },
      (result) => (call.result = result),
    );
    return call;
  }

  /** Runs until the call has a result. */
  result(call: TransactionCall): Result {
    this.world.until(() => call.result !== undefined, WAIT_MS_MAX);
    return must(call.result, 'the coordinator responds');
  }

  /** Runs a transaction that must commit. Its intents may not be applied yet. */
  committed(via: string, commands: Commands, options: CallOptions = {}) {
    const result = this.result(this.send(via, commands, options));
    if (result.kind !== 'committed')
      throw new Error(`expected a commit, got ${JSON.stringify(outcomeOf(result))}`);
    return result;
  }

  /** Reads the keys at one moment. */
  read(via: string, ...names: readonly string[]): Json {
    return outcomeOf(this.result(this.send(via, Object.fromEntries(names.map((name) => [name, undefined])))));
  }

  /** Matches the frames in which a coordinator proposes this step for the key. */
  step(from: string, kind: TransactionStep['kind'], name: string): Match {
    const key = this.key(name);
    return {
      from,
      kind: 'proposeStep',
      where: (message) =>
        message.kind === 'proposeStep' && message.step?.kind === kind && equalBytes(message.key, key),
    };
  }

  /** Runs until a frame has reached the tap. */
  reach(tap: Tap): void {
    must(
      this.world.until(() => tap.seen > 0, WAIT_MS_MAX),
      'a frame reaches the tap',
    );
  }

  /** Returns the names of the keys that have an intent on any disk. */
  intents(): readonly string[] {
    const has = (node: string, key: FullKey) =>
      this.story.stateAt(node, 'rows', key)?.siblings.some(hasIntent);
    return [...this.keys]
      .flatMap(([name, key]) => (this.world.storage.some((node) => has(node, key)) ? name : []))
      .toSorted();
  }
}

/** Returns the values of a read, with `absent` for a key that has none, or else `committed` or the code of the failure. */
export function outcomeOf(result: Result): Json {
  if (result.kind !== 'read') return result.kind === 'failed' ? result.failure.code : result.kind;
  return result.values.map((value) =>
    value === undefined ? 'absent' : (JSON.parse(contentOf(value.body)) as Json),
  );
}

import { must } from '@circlet/shared/assert.ts';
import { beginChange, switchReads } from '@circlet/shared/placement/change.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { type Move, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { ownersIn, slotsOf } from '../../checks/topologies.ts';
import type { Tap } from '../../world/tap.ts';
import { atomicKeyNamed } from '../atomic-calls.ts';
import { AtomicCalls } from '../atomic/atomic-story.ts';
import { keyNamed } from '../story.ts';

export const STRICT = { sloppy: false };
export const PHASES = ['filling', 'switching'] as const;
const WAVE_MS_MAX = 120_000;
/** The time in which every process learns of a topology, and nodes fetch or drop a few rows. */
const SETTLE_MS = 5_000;
const NAMES = Array.from({ length: 12 }, (_, i) => `k${i}`);

const distinct = (read: (name: string) => unknown): unknown[] => [...new Set(NAMES.map(read))];

/** The fixture of the scenarios that change N. `key` is atomic, and `story.key` is an ordinary key. */
export class ResizeStory extends AtomicCalls {
  get topology(): Topology {
    return must(this.world.newest, 'a topology');
  }

  /** Returns the key's present owners. */
  owners(key: FullKey, topology = this.topology): readonly string[] {
    return ownersIn(new Ring(topology, this.world.clusterKey), key);
  }

  /** Returns the nodes that take the key's writes, in slot order. */
  replicas(key: FullKey): readonly string[] {
    const slots = slotsOf(new Ring(this.topology, this.world.clusterKey), key);
    return slots.flatMap(({ owner, transitionReplica }) => owner ?? transitionReplica ?? []);
  }

  /** Returns the owners that the key would have once reads switch to this N. */
  ownersUnder(replicas: number, key: FullKey): readonly string[] {
    return this.owners(key, switchReads(beginChange(this.topology, { kind: 'replicas', replicas })));
  }

  begin(replicas: number): void {
    const refusal = this.world.operator.resize('n1', replicas);
    if (refusal !== undefined) throw new Error(refusal);
  }

  /** Begins the change, and keeps its wave in this phase until the returned tap is stopped. */
  holdIn(phase: Move['phase'], replicas: number): Tap {
    const epoch = this.topology.epoch + 1 + PHASES.indexOf(phase);
    const reports = this.world.tap(
      {
        where: (message, { header }) => message.kind === 'moved' && message.isDone && header.epoch === epoch,
      },
      'drop',
    );
    this.begin(replicas);
    this.until(() => this.topology.move?.phase === phase);
    return reports;
  }

  finish(): void {
    this.until(() => this.topology.move === undefined);
  }

  resize(replicas: number): void {
    this.begin(replicas);
    this.finish();
  }

  /** Stores `value` in a dozen keys of each kind, and deletes as many ordinary ones. */
  writeAll(value: string): void {
    const { story } = this;
    for (const name of NAMES) {
      const [key, deleted] = [keyNamed(name), keyNamed(`deleted ${name}`)];
      const { context } = story.found(story.get('p', { key, ...STRICT }));
      story.written(story.put('p', value, { key, context, ...STRICT }));
      story.written(story.put('p', value, { key: deleted, ...STRICT }));
      story.written(story.remove('p', { key: deleted, ...STRICT }));
      this.key = atomicKeyNamed(name);
      this.written('p', { kind: 'put', value });
    }
  }

  /** Returns the distinct results of strict reads of the keys of `writeAll`. */
  readAll(): { readonly live: unknown[]; readonly deleted: unknown[]; readonly atomic: unknown[] } {
    const { story } = this;
    const get = (name: string) =>
      story.found(story.get('q', { key: keyNamed(name), ...STRICT })).values.join();
    return {
      live: distinct(get),
      deleted: distinct((name) => get(`deleted ${name}`)),
      atomic: distinct((name) => {
        this.key = atomicKeyNamed(name);
        return this.read('q');
      }),
    };
  }

  /** Describes each node that has a row of `writeAll` without owning it, or owns one that it lacks. */
  misplaced(): readonly string[] {
    return NAMES.flatMap((name) =>
      [keyNamed(name), keyNamed(`deleted ${name}`), atomicKeyNamed(name)].flatMap((key) => {
        const owners = this.owners(key);
        return this.world.storage
          .filter((node) => owners.includes(node) !== (this.story.row(node, 'rows', key) !== undefined))
          .map((node) => `${name} on ${node}`);
      }),
    );
  }

  private until(holds: () => boolean): void {
    if (this.world.until(holds, WAVE_MS_MAX) === undefined) throw new Error('the change of N is stuck');
    this.world.run(SETTLE_MS);
  }
}

/** What `readAll` returns after `writeAll(value)`. */
export function intact(value: string): ReturnType<ResizeStory['readAll']> {
  return { live: [value], deleted: [''], atomic: [value] };
}

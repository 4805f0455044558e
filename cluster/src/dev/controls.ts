import { setTimeout as sleep } from 'node:timers/promises';
import type { DevCluster, DevReplica, ReplicaState } from '@circlet/shared/api/dev.ts';
import type { CoordinatorPod } from '@circlet/coordinator/pod.ts';
import { Refused } from '@circlet/coordinator/service/problems.ts';
import type { EmbeddedReplica } from '../embedded-replica.ts';
import type { EmbeddedReplicas } from '../embedded-replicas.ts';
import { copiesOf, type Holdings, holdingsOf } from './holdings.ts';

const JOIN_WITHIN_MS = 15_000;
const POLL_MS = 100;

/**
 * Breaks and mends a development cluster. Three nodes with N = 3 have no fallback, and so no hints, which is
 * why it can also join an extra replica, by the same topology change as an operator would.
 */
export class DevControls {
  private readonly pod: CoordinatorPod;
  private readonly replicas: EmbeddedReplicas;
  /** What each replica held when it last ran. A stopped replica's store is closed, and cannot change. */
  private readonly seen = new WeakMap<EmbeddedReplica, Pick<DevReplica, 'hints'> & { holdings: Holdings }>();
  private joining: Promise<void> | undefined;

  constructor(pod: CoordinatorPod, replicas: EmbeddedReplicas) {
    this.pod = pod;
    this.replicas = replicas;
  }

  picture(): DevCluster {
    const { cluster } = this.pod;
    const looks = this.replicas.all.map((replica) => ({ replica, ...this.look(replica) }));
    const all = looks.map(({ holdings }) => holdings);
    return {
      replicas: looks.map(({ replica: { name, state }, hints, holdings }) => ({
        name,
        state,
        membership: cluster.ring?.member(name)?.state ?? 'none',
        isUsable: cluster.node(name).reachable && cluster.node(name).lastReport?.ready === true,
        isCalledSlow: cluster.node(name).slow !== undefined,
        hints,
        copies: copiesOf(name, holdings, all, cluster),
      })),
      extraReplica: this.replicas.extraName,
      isMoving: cluster.ring?.topology.move !== undefined,
    };
  }

  /** Returns at once. The coordinator and the other replicas find out by themselves, as in production. */
  set(name: string, state: ReplicaState): void {
    const replica = this.replicas.find(name);
    if (replica === undefined) throw new Refused({ code: 'not_found', detail: 'There is no such node.' });
    this.look(replica);
    replica.link = state === 'stopped' ? 'running' : state;
    if (state === 'stopped') replica.stop();
    else replica.start();
  }

  /** Resolves when the members have agreed on the join. The vnodes move afterwards. */
  async addExtra(): Promise<void> {
    this.requireAllRunning();
    this.replicas.startExtra();
    await (this.joining ??= this.join().finally(() => (this.joining = undefined)));
  }

  /** Starts the drain. The replica and its directory are removed once the others have its data. */
  removeExtra(): void {
    this.requireAllRunning();
    this.replicas.find(this.replicas.extraName)?.drain();
  }

  private look(replica: EmbeddedReplica): Pick<DevReplica, 'hints'> & { holdings: Holdings } {
    const { contents } = replica;
    if (contents !== undefined)
      this.seen.set(replica, { holdings: holdingsOf(contents), hints: contents.hintsHeld });
    return this.seen.get(replica) ?? { holdings: new Map(), hints: [] };
  }

  private requireAllRunning(): void {
    const broken = this.replicas.all
      .filter(({ state }) => state === 'stopped' || state === 'cut-off')
      .map(({ name }) => name);
    if (broken.length > 0)
      throw changeRefused(`A move needs every member. Start or reconnect ${broken.join(' and ')} first.`);
  }

  /** A plan is refused until the members have heard of the new replica, so this repeats both steps. */
  private async join(): Promise<void> {
    const name = this.replicas.extraName;
    const change = { verb: 'join', names: [name], weight: 0 } as const;
    const deadline = performance.now() + JOIN_WITHIN_MS;
    let reason = 'the members have not agreed yet';
    while (this.pod.cluster.ring?.member(name) === undefined) {
      if (performance.now() > deadline) throw changeRefused(`${name} has not joined: ${reason}.`);
      let response = await this.pod.change(change, undefined);
      if (response.kind === 'changeStatus' && response.status === 'planned')
        response = await this.pod.change(change, response.digest);
      if (response.kind === 'changeStatus' && response.status === 'refused') reason = response.reason;
      await sleep(POLL_MS);
    }
  }
}

const changeRefused = (detail: string) => new Refused({ code: 'change_refused', detail });

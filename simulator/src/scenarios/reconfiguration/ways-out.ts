// The table of changes in trouble. An operator asks for each change, in each phase of another and with members that
// cannot do their part, while clients write. The operator knows only what refusals and the change's status say.

import type { ChangeRequest } from '@circlet/shared/api/changes.ts';
import { must } from '@circlet/shared/assert.ts';
import { isRemoved, type Topology, votersOf } from '@circlet/shared/ring/topology.ts';
import type { World } from '../../world/world.ts';
import { SimulatedAdmin } from '../simulated-admin.ts';
import { keyNamed, Story } from '../story.ts';

/** The commands are the arguments of `circlet cluster plan`. NEW stands for a node that is started for it. */
const UNDER_WAY = [
  'join NEW',
  'leave n6',
  'remove n6',
  'replace n6 NEW',
  'weight n6 2',
  'replicas 4',
  'replicas 2',
];
const REQUESTS = [
  'cancel',
  'join NEW',
  'leave n2',
  'remove n2',
  'replace n2 NEW',
  'weight n2 2',
  'replicas 5',
];

const TROUBLES = {
  down: (world: World, node: string) => world.crash(node),
  full: (world: World, node: string) => world.leaveRoomFor(node, 'deletes'),
  // A node whose files were deleted behaves in the same way.
  'read-only': (world: World, node: string) => world.fill(node, true),
  emptied: (world: World, node: string) => {
    world.crash(node);
    world.wipe(node);
    world.start(node);
  },
};

export interface Situation {
  readonly during: string;
  readonly phase: 'idle' | 'refilling' | 'filling' | 'switching';
  readonly who: 'one' | 'half';
  readonly trouble: keyof typeof TROUBLES;
}

const MOMENTS: readonly Pick<Situation, 'during' | 'phase'>[] = [
  { during: 'nothing', phase: 'idle' },
  { during: 'a lost disk', phase: 'refilling' },
  ...UNDER_WAY.flatMap((during) => (['filling', 'switching'] as const).map((phase) => ({ during, phase }))),
];

export const SITUATIONS: readonly Situation[] = MOMENTS.flatMap((moment) =>
  (Object.keys(TROUBLES) as Situation['trouble'][]).flatMap((trouble) =>
    (['one', 'half'] as const).map((who) => ({ ...moment, who, trouble })),
  ),
);

const NEW_NODE = /NEW|NAME/;
const PUT_EVERY_MS = 100;
/** Gossip calls a member down within this time. */
const NOTICE_MS = 12_000;
/** A change that begins no epoch for this long must say what it waits for. */
const STALL_MS = 25_000;
/** A request that crosses a new epoch goes to a second member after two seconds. */
const RESPONSE_MS_MAX = 3_000;
const REMEDIES_MAX = 8;
/** Refusals that need no remedy, because there is nothing left to do. */
const MOOT = /no change is under way|n2 is not a member/;

/** Tries every request in the situation, and returns the acknowledged writes that were lost. Throws at a dead end. */
export async function tryEveryRequest(situation: Situation): Promise<readonly string[]> {
  const lost: string[] = [];
  // A refusal changes nothing, so the refused requests share a cluster.
  const shared = await Incident.of(situation);
  const refusals = new Map<string, string | undefined>();
  for (const request of REQUESTS) refusals.set(request, await shared.refusalOf(request));
  shared.resume();
  for (const [request, refusal] of refusals) {
    if (refusal !== undefined) {
      await shared.overcome(request, refusal);
      continue;
    }
    const own = await Incident.of(situation);
    await own.commit(request);
    lost.push(...(await own.finish()));
  }
  return [...lost, ...(await shared.finish())];
}

export class Incident {
  readonly story = new Story({ seed: 79, storage: 6, coordinators: 1 });
  readonly world: World = this.story.world;
  readonly admin = new SimulatedAdmin(this.world, 'p');
  /** Lets the change under way leave the phase in which it is held. */
  resume: () => void = () => undefined;
  private readonly acknowledged: string[] = [];
  /** What the operator has read, for the report of a dead end. */
  private readonly transcript: string[] = [];
  private troubled: readonly string[] = [];
  private restoreDisks: () => void = () => undefined;
  private spares = 0;
  private spare: string | undefined;
  private isWriting = true;

  static async of({ during, phase, who, trouble }: Situation): Promise<Incident> {
    const incident = new Incident();
    const { world } = incident;
    incident.write(0);
    world.run(2_000);
    await incident.holdIn(during, phase);
    const voters = votersOf(incident.topology);
    const troubled = ['n2', 'n3', 'n4', 'n5'].slice(0, who === 'one' ? 1 : Math.ceil(voters.length / 2));
    incident.troubled = troubled;
    if (trouble === 'emptied') incident.keepDisks();
    for (const node of troubled) TROUBLES[trouble](world, node);
    world.run(NOTICE_MS);
    return incident;
  }

  get topology(): Topology {
    return must(this.world.newest, 'a topology');
  }

  async refusalOf(command: string): Promise<string | undefined> {
    const change = this.changeOf(command);
    const beganMs = this.world.nowMs;
    const plan = await this.admin.plan(change);
    if (this.world.nowMs - beganMs > RESPONSE_MS_MAX) this.fail(`the response to "${command}" is late`);
    return typeof plan === 'string' ? plan : undefined;
  }

  async commit(command: string): Promise<void> {
    const refusal = await this.admin.commit(this.changeOf(command));
    if (refusal !== undefined) this.fail(`"${command}" is refused: ${refusal}`);
    if (NEW_NODE.test(command)) this.spare = undefined;
  }

  /** Follows the refusals of a command until it is accepted. */
  async overcome(command: string, firstRefusal: string): Promise<void> {
    if (!MOOT.test(firstRefusal)) this.remedyIn(firstRefusal);
    for (let i = 0; i < REMEDIES_MAX; i++) {
      const refusal = await this.refusalOf(command);
      if (refusal === undefined || MOOT.test(refusal)) return;
      await this.remedyIn(refusal)();
      this.world.run(3_000);
    }
    this.fail(`"${command}" is refused again and again`);
  }

  /** Waits for the end of all changes, and returns the acknowledged writes that are missing then. */
  async finish(): Promise<readonly string[]> {
    const { story, world } = this;
    this.resume();
    await this.watch();
    this.isWriting = false;
    this.giveRoom(this.troubled);
    this.startAgain(this.troubled);
    world.run(8_000);
    const sample = this.acknowledged.filter((_, i) => i % 5 === 0);
    if (sample.length === 0) this.fail('no write was acknowledged');
    const r = this.topology.replicas;
    return sample.filter(
      (name) => story.found(story.get('p', { key: keyNamed(name), r })).values.length === 0,
    );
  }

  /** Does what `circlet cluster watch` says whenever the change stalls. */
  private async watch(): Promise<void> {
    for (let i = 0; i < REMEDIES_MAX; i++) {
      if (this.endsByItself()) return;
      const advice = (await this.admin.status()).advice?.join(' ') ?? '';
      if (!this.troubled.some((node) => advice.includes(node)))
        this.fail(`the change does not say for whom it waits: ${advice}`);
      await this.remedyIn(advice)();
    }
    this.fail('the change does not end');
  }

  endsByItself(): boolean {
    for (
      let [epoch, sinceMs] = [0, this.world.nowMs];
      this.world.nowMs - sinceMs < STALL_MS;
      this.world.run(500)
    ) {
      const { move, members, epoch: current } = this.topology;
      if (move === undefined && members.every((each) => each.state === 'active' && !isRemoved(each)))
        return true;
      if (current !== epoch) [epoch, sinceMs] = [current, this.world.nowMs];
    }
    return false;
  }

  /** Returns the remedy that a message names. A dead node stays dead if the message offers another way. */
  private remedyIn(message: string): () => unknown {
    this.transcript.push(message);
    const named = this.troubled.filter((node) => message.includes(node));
    const remedies: readonly (readonly [RegExp, (match: string) => unknown])[] = [
      [/"circlet cluster plan ([^"]+)"/, (command) => this.commit(command)],
      [/Start the nodes that are down/, () => this.startAgain(named)],
      [/Give .* room|waits for room/, () => this.giveRoom(named)],
      [/put their own disks back/, () => this.restoreDisks()],
      [/wait until/, () => this.watch()],
      [/use leave/, () => this.carryOut('leave n2')],
      [/(add|join) (other |more )?nodes first/, () => this.carryOut('join NEW')],
    ];
    for (const [pattern, remedy] of remedies) {
      const match = pattern.exec(message);
      if (match !== null) return () => remedy(match[1] ?? '');
    }
    return this.fail('the message names no remedy');
  }

  private async carryOut(command: string): Promise<void> {
    const refusal = await this.refusalOf(command);
    if (refusal !== undefined) await this.overcome(command, refusal);
    await this.commit(command);
    await this.watch();
  }

  private startAgain(nodes: readonly string[]): void {
    const { world } = this;
    for (const node of nodes)
      if (!world.isRunning(node) && world.memberState(node) !== 'stranger') world.start(node);
    world.run(3_000);
  }

  private giveRoom(nodes: readonly string[]): void {
    for (const node of nodes) {
      this.world.fill(node, false);
      this.world.leaveRoomFor(node, 'values');
    }
  }

  /** The disks are intact, as when nodes start before their volumes are mounted. */
  private keepDisks(): void {
    const { world } = this;
    const disks = this.troubled.map((node) => [node, world.cloneDisk(node)] as const);
    this.restoreDisks = () => {
      for (const [node, disk] of disks) {
        world.crash(node);
        world.replaceDisk(node, disk);
      }
      // A proposal from the moment of the fault lasts for ten seconds (rule 11).
      world.run(NOTICE_MS);
      this.startAgain(this.troubled);
    };
  }

  private async holdIn(during: string, phase: Situation['phase']): Promise<void> {
    const { world } = this;
    if (phase === 'idle') return;
    if (phase === 'refilling') {
      const rows = world.tap({ to: 'n6', kind: 'refillResponse' }, 'drop');
      this.resume = () => rows.stop();
      TROUBLES.emptied(world, 'n6');
      must(
        world.until(() => world.memberState('n6') === 'refilling', 60_000),
        'n6 refills',
      );
      return;
    }
    if (during === 'remove n6') {
      world.crash('n6');
      world.run(NOTICE_MS);
    }
    const reports = world.tap({ kind: 'moved', where: () => this.topology.move?.phase === phase }, 'drop');
    this.resume = () => reports.stop();
    await this.commit(during);
    must(
      world.until(() => this.topology.move?.phase === phase, 60_000),
      `the change is ${phase}`,
    );
    world.run(1_000);
  }

  private changeOf(command: string): ChangeRequest {
    const [verb, ...names] = command
      .split(' ')
      .map((word) => (NEW_NODE.test(word) ? this.startSpare() : word));
    if (verb === 'cancel') return { verb };
    if (verb === 'replicas') return { verb, replicas: Number(names[0]) };
    if (verb === 'weight') return { verb, names: names.slice(0, 1), weight: Number(names[1]) };
    return { verb, names } as ChangeRequest;
  }

  private startSpare(): string {
    if (this.spare !== undefined) return this.spare;
    this.spare = `s${++this.spares}`;
    this.world.addStorage(this.spare, this.spare);
    this.world.start(this.spare);
    this.world.run(3_000);
    return this.spare;
  }

  private write(number: number): void {
    if (!this.isWriting) return;
    const name = `k${number}`;
    this.story.put('p', 'V', {
      key: keyNamed(name),
      onResponse: ({ response }) => {
        if (response?.kind === 'written') this.acknowledged.push(name);
      },
    });
    this.world.time.after(PUT_EVERY_MS, () => this.write(number + 1));
  }

  private fail(what: string): never {
    throw new Error([what, ...this.transcript.slice(-3)].join('\n  after: '));
  }
}

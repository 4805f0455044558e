import { must } from '@circlet/shared/assert.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { isReplicaRequest, keysOf, type Message } from '@circlet/shared/protocol/message.ts';
import type { Json } from '../../checks/atomic/model.ts';
import { type Frame, type Match, matches, type Tap } from '../../world/tap.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { increment, put } from '../atomic/atomic-story.ts';
import { type Commands, type TransactionCall, TransactionStory } from './transaction-story.ts';

export const BOTH: Commands = { a: increment(), b: increment() };
/** All messages that are in flight have arrived by then. */
export const STEP_MS = 20;

/** The fixture of the scenarios about joint commits: three nodes, and the counters `a` and `b` at 0. `a` is the primary. */
export class JointStory extends TransactionStory {
  readonly lead: string;
  readonly voter: string;
  readonly other: string;

  constructor(options: Partial<WorldOptions> = {}) {
    super({ commitsJointly: true, ...options });
    const { world } = this;
    const proposals = world.tap({ kind: 'proposeAll' }, 'watch');
    this.committed('p', { a: put(0), b: put(0) });
    proposals.stop();
    world.run(2_000);
    this.lead = must(proposals.frames[0], 'the transaction commits jointly').to;
    const voters = this.story.ownersOf(this.key('a')).filter((node) => node !== this.lead);
    [this.voter, this.other] = voters as [string, string];
  }

  /** Sends `BOTH` through p, and runs until the lead alone has staged it. The votes are held, and so is the sweep. */
  stage(): { call: TransactionCall; toVoter: Tap; toOther: Tap; sweep: Tap } {
    const { world } = this;
    const sweep = world.tap({ kind: 'sweepIntents' }, 'drop');
    const toVoter = world.tap({ from: 'p', to: this.voter, kind: 'voteAll' }, 'hold');
    const toOther = world.tap({ from: 'p', to: this.other, kind: 'voteAll' }, 'hold');
    const call = this.send('p', BOTH, { timeoutMs: 30_000 });
    this.reach(toVoter);
    this.reach(toOther);
    return { call, toVoter, toOther, sweep };
  }

  /** Leaves `b` applied and `a` staged: p dies after the stage, and q between its two applies. Returns the held sweep. */
  settleHalf(): Tap {
    const { world } = this;
    const { sweep } = this.stage();
    world.crash('p');
    const lost = this.dropOnly(this.step('q', 'apply', 'a'));
    this.alone('a').send('q', increment(0));
    this.reach(lost);
    world.run(STEP_MS / 2);
    world.crash('q');
    lost.stop();
    world.start('q');
    world.run(2_000);
    return sweep;
  }

  /** Drops the matching messages to nodes, and delivers the others of their frames. */
  dropOnly(match: Match): Tap {
    const { world } = this;
    const { where: isMeant = () => true } = match;
    const isDropped = (message: Message, frame: Frame): boolean =>
      matches({ ...match, where: (each) => each === message && isMeant(each, frame) }, frame);
    const where = (message: Message, frame: Frame): boolean => {
      if (!isMeant(message, frame)) return false;
      world.time.after(0.1, () => {
        for (const each of frame.messages)
          if (!isDropped(each, frame)) world.deliver(frame.to, frame.header, each);
      });
      return true;
    };
    return world.tap({ ...match, where }, 'drop');
  }

  /** Keeps from a node all requests that name this key, or by default any. */
  hide(node: string, name?: string): Tap {
    return this.dropOnly({ to: node, where: (message) => this.names(message, name) });
  }

  /** Whether a message is a request that names this key, or by default any. */
  names(message: Message, name?: string): boolean {
    const isNamed = (key: Uint8Array): boolean => name === undefined || equalBytes(key, this.key(name));
    return isReplicaRequest(message) && keysOf(message).some(isNamed);
  }

  /** Runs `act` while no request reaches this node, so that the other two are the majority. */
  without<T>(node: string, act: () => T): T {
    const hidden = this.hide(node);
    const result = act();
    hidden.stop();
    return result;
  }

  /** Returns the top values of `a` and `b` on a node's disk. */
  held(node: string): readonly (Json | undefined)[] {
    return ['a', 'b'].map((name) => this.alone(name).holds(node));
  }

  /** Lets the sweep end all intents, and reads both keys. */
  swept(sweep: Tap): Json {
    sweep.stop();
    this.world.run(10_000);
    return this.read('r', 'a', 'b');
  }
}

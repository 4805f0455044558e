import { assert, must } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import type { PaxosPod, PodEvent, PodMessage } from './pod.ts';

/**
 * The rules for an exhaustive search of the states that a few Paxos nodes can reach, under any message
 * schedule and any crashes.
 *
 * Once sent, a message can be delivered at any time, any number of times, or never. That covers loss,
 * duplication, reordering and delay. A crash between a commit and its messages is the same as losing those
 * messages. Timers fire at arbitrary times. Only the number of ballots is limited.
 *
 * Two reductions keep the search small without missing a state:
 * - A pod's step is a pure function of its state and an event, so each step is computed once, by the
 *   production code.
 * - If two global states have the same pod states, the one with a superset of sent messages can reach
 *   everything that the other can, so only that one is explored. A search without this reduction visited
 *   1,443,568 global states instead of 21,671, and found the same 13,760 combinations of pod states.
 */
export interface Rules {
  readonly pods: readonly PaxosPod[];
  /** The document that each pod may be asked to propose whenever it has no proposal running. */
  readonly plans: ReadonlyMap<string, Topology>;
  readonly ballotsMax: number;
  readonly restart: (pod: PaxosPod) => PaxosPod;
  /** Alters a message on receipt, to inject a bug that the search should find. */
  readonly tamper?: (message: PodMessage) => PodMessage;
  /** Messages that never arrive. */
  readonly lost?: readonly PodMessage['kind'][];
}

export interface SearchResult {
  readonly globalStates: number;
  /** The number of distinct (pod state, event) pairs computed. */
  readonly steps: number;
  /** The number of global states in which a document is chosen. */
  readonly decided: number;
  /** A shortest trace that leads to two chosen documents, if there is one. */
  readonly violation: readonly string[] | undefined;
}

/** A bit set of facts, 32 to a word. Facts are only ever added. */
type Facts = readonly number[];

type Fact =
  | { readonly kind: 'sent'; readonly from: string; readonly to: number; readonly message: PodMessage }
  | { readonly kind: 'voted'; readonly ballot: string; readonly document: string };

/** The result of one event at one pod. */
interface Transition {
  readonly next: number;
  readonly facts: Facts;
  readonly begins: boolean;
}

interface GlobalState {
  /** The state number of each pod. */
  readonly pods: readonly number[];
  readonly facts: Facts;
  readonly ballots: number;
  /** The previous global state, and the event that led here. */
  readonly from: GlobalState | undefined;
  readonly by: number;
}

const CRASH = 0;
const PROPOSE = 1;
const TICK = 2;
const MESSAGES = 3;
/** A time after every timeout. */
const LATER_MS = 1e9;

export function explore(rules: Rules): SearchResult {
  return new Space(rules).explore();
}

class Space {
  private readonly rules: Rules;
  private readonly states = new Numbered<PaxosPod>();
  private readonly facts = new Numbered<Fact>();
  /** The fact numbers of the messages addressed to each pod. */
  private readonly inboxes: readonly number[][];
  private readonly steps: (Transition | undefined)[][] = [];
  private stepCount = 0;
  /**
   * With at most this many pod states and fewer than ten ballots, the key of a global state is still a safe
   * integer.
   */
  private readonly statesMax: number;
  private readonly seen = new Map<number, readonly Facts[]>();

  constructor(rules: Rules) {
    this.rules = rules;
    this.inboxes = rules.pods.map(() => []);
    this.statesMax = Math.floor((Number.MAX_SAFE_INTEGER / 10) ** (1 / rules.pods.length));
  }

  explore(): SearchResult {
    const pods = this.rules.pods.map((pod) => this.states.numberOf(fingerprint(pod), pod));
    let frontier: GlobalState[] = [{ pods, facts: [], ballots: 0, from: undefined, by: CRASH }];
    let [globalStates, decided] = [0, 0];
    while (frontier.length > 0) {
      const nextFrontier: GlobalState[] = [];
      for (const global of frontier) {
        if (this.isSubsumed(global)) continue;
        globalStates++;
        const chosen = this.chosenIn(global);
        if (chosen.size > 0) decided++;
        if (chosen.size > 1)
          return { globalStates, steps: this.stepCount, decided, violation: this.traceTo(global) };
        this.expand(global, nextFrontier);
      }
      frontier = nextFrontier;
    }
    return { globalStates, steps: this.stepCount, decided, violation: undefined };
  }

  private expand(global: GlobalState, nextFrontier: GlobalState[]): void {
    const own = global.ballots < this.rules.ballotsMax ? [CRASH, PROPOSE, TICK] : [CRASH];
    for (let i = 0; i < global.pods.length; i++) {
      for (const event of own) this.follow(global, i, event, nextFrontier);
      for (const number of this.inbox(i)) {
        if (has(global.facts, number)) this.follow(global, i, MESSAGES + number, nextFrontier);
      }
    }
  }

  private follow(global: GlobalState, i: number, event: number, nextFrontier: GlobalState[]): void {
    const state = must(global.pods[i], 'a pod');
    const step = this.step(state, event);
    if (step.next === state) return;
    const pods = global.pods.with(i, step.next);
    const ballots = global.ballots + (step.begins ? 1 : 0);
    const key = this.keyOf({ pods, ballots });
    const met = this.seen.get(key) ?? [];
    const sent = union(global.facts, step.facts);
    if (met.some((other) => covers(other, sent))) return;
    const facts = this.withIdleResponses(pods, sent);
    this.seen.set(key, [...met.filter((other) => !covers(facts, other)), facts]);
    nextFrontier.push({ pods, facts, ballots, from: global, by: event });
  }

  /**
   * Adds the responses that change no pod's state. They can be produced at any time by redelivering their
   * request.
   */
  private withIdleResponses(pods: readonly number[], facts: Facts): Facts {
    let all = facts;
    for (let grown = true; grown;) {
      grown = false;
      for (let i = 0; i < pods.length; i++) {
        const state = must(pods[i], 'a pod');
        for (const number of this.inbox(i)) {
          if (!has(all, number)) continue;
          const step = this.step(state, MESSAGES + number);
          if (step.next !== state || covers(all, step.facts)) continue;
          all = union(all, step.facts);
          grown = true;
        }
      }
    }
    return all;
  }

  /** Returns whether a state found later can reach everything that this one can. */
  private isSubsumed(global: GlobalState): boolean {
    return this.seen.get(this.keyOf(global))?.includes(global.facts) === false;
  }

  private step(state: number, event: number): Transition {
    const steps = (this.steps[state] ??= []);
    return (steps[event] ??= this.compute(this.podOf(state), event));
  }

  private compute(before: PaxosPod, event: number): Transition {
    this.stepCount++;
    const { restart, pods, lost = [] } = this.rules;
    const pod = event === CRASH ? restart(before) : before.copy();
    const happening = this.eventOf(event, pod.name);
    const { sent, voted } =
      happening === undefined
        ? { sent: [], voted: undefined }
        : pod.handle(happening, event === TICK ? LATER_MS : 0);
    let facts: Facts = [];
    for (const { to: name, message } of sent) {
      if (lost.includes(message.kind)) continue;
      const to = pods.findIndex((other) => other.name === name);
      const fact = { kind: 'sent', from: pod.name, to, message } as const;
      const number = this.facts.numberOf(text(fact), fact);
      if (this.inboxes[to]?.includes(number) === false) this.inboxes[to].push(number);
      facts = union(facts, only(number));
    }
    if (voted !== undefined) {
      const fact = { kind: 'voted', ballot: text(voted.ballot), document: latin1(voted.document) } as const;
      facts = union(facts, only(this.facts.numberOf(text([pod.name, fact]), fact)));
    }
    const next = this.states.numberOf(fingerprint(pod), pod);
    return { next, facts, begins: sent.some(({ message }) => message.kind === 'epochPrepare') };
  }

  private eventOf(event: number, name: string): PodEvent | undefined {
    const { plans, tamper = (message) => message } = this.rules;
    if (event === CRASH) return undefined;
    if (event === TICK) return { kind: 'tick' };
    if (event === PROPOSE) {
      const document = plans.get(name);
      return document === undefined ? undefined : { kind: 'propose', document };
    }
    const { from, message } = this.sentFactOf(event);
    return { kind: 'message', from, message: tamper(message) };
  }

  /** Returns the documents that a majority accepted in one ballot, or that any pod has adopted. */
  private chosenIn({ pods, facts }: GlobalState): ReadonlySet<string> {
    const votes = new Map<string, number>();
    const chosen = new Set<string>();
    for (const state of pods) {
      const pod = this.podOf(state);
      if (pod.epoch > must(this.rules.pods[0], 'a pod').epoch) chosen.add(latin1(pod.ring.bytes));
    }
    this.facts.values.forEach((fact, number) => {
      if (fact.kind !== 'voted' || !has(facts, number)) return;
      const voteKey = fact.ballot + fact.document;
      const count = (votes.get(voteKey) ?? 0) + 1;
      votes.set(voteKey, count);
      if (count > pods.length / 2) chosen.add(fact.document);
    });
    return chosen;
  }

  private keyOf({ pods, ballots }: Pick<GlobalState, 'pods' | 'ballots'>): number {
    assert(this.states.values.length <= this.statesMax, 'every global state has a unique key');
    return pods.reduce((key, state) => key * this.statesMax + state, ballots);
  }

  private traceTo(global: GlobalState): readonly string[] {
    const trace: string[] = [];
    for (let at = global; at.from !== undefined; at = at.from) {
      const i = at.pods.findIndex((state, pod) => state !== at.from?.pods[pod]);
      trace.push(`${this.rules.pods[i]?.name} ${this.describe(at.by)}`);
    }
    return trace.toReversed();
  }

  private podOf(state: number): PaxosPod {
    return must(this.states.values[state], 'every state number belongs to a pod');
  }

  private inbox(i: number): readonly number[] {
    return must(this.inboxes[i], 'a pod');
  }

  private sentFactOf(event: number): Extract<Fact, { kind: 'sent' }> {
    const fact = this.facts.values[event - MESSAGES];
    return must(fact?.kind === 'sent' ? fact : undefined, 'the event is the delivery of a sent message');
  }

  private describe(event: number): string {
    if (event < MESSAGES) return must(['crashes', 'proposes', 'times out'][event], 'an event');
    const { from, message } = this.sentFactOf(event);
    const ballot = 'ballot' in message ? ` ${message.ballot.round}${message.ballot.node}` : '';
    return `receives ${message.kind}${ballot} from ${from}`;
  }
}

class Numbered<T> {
  readonly values: T[] = [];
  private readonly numbers = new Map<string, number>();

  numberOf(key: string, value: T): number {
    const known = this.numbers.get(key);
    if (known !== undefined) return known;
    this.numbers.set(key, this.values.length);
    return this.values.push(value) - 1;
  }
}

/**
 * Returns everything that determines a pod's behaviour. Timer state is left out, because timers fire at
 * arbitrary times here.
 */
function fingerprint(pod: PaxosPod): string {
  const machine = Object.entries(pod.machine).filter(
    ([field]) => !['dueMs', 'failedBallots', 'status', 'voters'].includes(field),
  );
  return text([pod.name, pod.ring.topology.epoch, machine]);
}

function text(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) => {
    if (inner instanceof Uint8Array) return latin1(inner);
    return inner instanceof Map || inner instanceof Set ? [...inner] : inner;
  });
}

function only(number: number): Facts {
  const words = new Array<number>((number >>> 5) + 1).fill(0);
  words[number >>> 5] = 1 << (number & 31);
  return words;
}

function has(facts: Facts, number: number): boolean {
  return ((facts[number >>> 5] ?? 0) & (1 << (number & 31))) !== 0;
}

function union(a: Facts, b: Facts): Facts {
  const words: number[] = [];
  for (let i = 0; i < Math.max(a.length, b.length); i++) words.push((a[i] ?? 0) | (b[i] ?? 0));
  return words;
}

function covers(a: Facts, b: Facts): boolean {
  return b.every((word, i) => (word & ~(a[i] ?? 0)) === 0);
}

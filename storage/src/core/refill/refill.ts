import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { NOTHING_SHORT, shortHash } from '@circlet/shared/merkle/hash.ts';
import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { Filling } from '@circlet/shared/protocol/change.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { ROWS_COMPARED_MAX } from '@circlet/shared/protocol/refill.ts';
import { isPage } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { stretchOf } from '../transfer/positions.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { toPeer, type Step } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import { Patience } from '../transfer/adaptive-timeout.ts';
import { partBytes } from '../transfer/state-parts.ts';
import type { Store } from '../store/store.ts';
import { BYTES_READ_MAX, partHashes } from './refill-server.ts';
import { type Source, sourcesOf } from './sources.ts';
import type { Steps } from './refill-scheduler.ts';

/**
 * Brings everything here that this node is to have and others do ({@link sourcesOf}): each is asked about each vnode, stretch
 * by stretch. It is they who refuse writes of the epoch before, from then on, and whatever is written in this one is sent
 * here too, so what they had when they were asked is all.
 *
 * One question is open at a time, and a stretch is a hundred kilobytes or two. A vnode of which something is here already is
 * compared by the hashes of its parts first: nearly always the second owner has what the first has told. So nothing has to be
 * written down of how far it has come: a life that goes on with it is told what the one before lacked, and what was written since.
 */
export class Refill {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly name: string;
  private readonly trees: Trees;
  private readonly steps: Steps;
  private readonly left: Pulled[];
  private readonly all: number;
  private bytes = 0;
  private open: Question | undefined;
  /** The next question waits until there is room in the budget. */
  private isWaiting = false;
  private lastId: number;
  /** With owners that were asked. */
  private readonly patience = new Map<string, Patience>();

  constructor(
    options: {
      readonly name: string;
      readonly store: Store;
      readonly trees: Trees;
      readonly steps: Steps;
      /** From every other owner, whatever the topology says. */
      readonly fromAll: boolean;
    },
    replicas: Replicas,
    ring: Ring,
    firstId: number,
  ) {
    this.store = options.store;
    this.name = options.name;
    this.trees = options.trees;
    this.steps = options.steps;
    this.replicas = replicas;
    this.left = sourcesOf(ring, options.name, options.fromAll).map((source) => {
      const [first, end] = prefixesOf(wholeVnode(source.vnode), ring.vnodes);
      return { ...source, first, end, isCompared: false };
    });
    this.all = this.left.length;
    this.lastId = firstId;
  }

  get isDone(): boolean {
    return this.left.length === 0;
  }

  /** For whoever wants to see that it goes on. */
  get progress(): Filling {
    return { left: this.left.length, of: this.all, bytes: this.bytes };
  }

  /** Once a second: begins, and asks again what was not answered. */
  tick(step: Step, isAlive: (name: string) => boolean): void {
    if (this.isWaiting || this.store.readOnly) return;
    const silent = this.open === undefined ? undefined : this.left[0]?.owner;
    if (this.open !== undefined && silent !== undefined) {
      const patience = this.patienceWith(silent);
      if (step.now.monoMs - this.open.askedMs < patience.ms) return;
      patience.gaveUp(this.open.id);
    }
    // One that does not answer must not hold up what the others have.
    if (silent !== undefined)
      this.left.sort((a, b) => Number(a.owner === silent) - Number(b.owner === silent));
    this.open = undefined;
    // Whoever is away holds up only what is to come from it.
    const next = this.left.findIndex(({ owner }) => isAlive(owner));
    if (next < 0) return;
    this.left.unshift(...this.left.splice(next, 1));
    this.askNext(step);
  }

  private askNext(step: Step): void {
    this.isWaiting = true;
    this.steps.do(step, this.name, (then) => {
      this.isWaiting = false;
      const [source] = this.left;
      if (source !== undefined) this.ask(then, source);
    });
  }

  /** Throws {@link DecodeError} before anything is changed. */
  told(step: Step, from: string, boot: string, message: MessageOf<'refillResponse'>): void {
    const { id, page, pages, reached, entries } = message;
    const { open } = this;
    const [source] = this.left;
    if (open?.id !== id || source?.owner !== from) {
      this.patience.get(from)?.late(id);
      return;
    }
    if (this.store.readOnly) return;
    const isFurther = reached > open.first || open.end === open.first;
    if (!isFurther || reached < open.first || reached > source.end)
      throw new DecodeError('an answer about another stretch');
    if (!isPage({ page, pages })) throw new DecodeError('not a page of an answer');
    const taken = this.replicas.mergeFromPeer(step, from, entries);
    // Something did not fit: the stretch is asked about again, by the tick.
    if (taken === undefined || taken.length !== entries.length) return;
    // Each life of an owner answers a copy of the question, and their pages do not make one answer.
    if (open.boot !== boot) open.pages.clear();
    open.boot = boot;
    open.pages.add(page);
    // A place may be larger than what comes in the time that silence is given.
    open.askedMs = step.now.monoMs;
    const bytes = entries.reduce((sum, entry) => sum + partBytes(entry), 0);
    this.steps.budget.bytes -= bytes;
    this.bytes += bytes;
    if (open.pages.size < pages) return;
    this.open = undefined;
    this.patience.get(from)?.answered();
    source.first = reached;
    source.isCompared = true;
    if (reached >= source.end) this.left.shift();
    if (!this.isDone) this.askNext(step);
  }

  private patienceWith(owner: string): Patience {
    const patience = this.patience.get(owner) ?? new Patience(SILENCE_MS, SILENCE_MS_MAX);
    this.patience.set(owner, patience);
    return patience;
  }

  private ask(step: Step, source: Pulled): void {
    const { vnode, first } = source;
    const parts = partHashes(this.trees, vnode);
    const isListed = source.isCompared || parts.every((hash) => hash === NOTHING_SHORT);
    const limits = { entries: ROWS_COMPARED_MAX, bytes: BYTES_READ_MAX };
    const { places, reached: end } = isListed
      ? stretchOf(this.store, first, source.end, limits)
      : { places: [], reached: first };
    for (const place of places) this.steps.budget.read(place.entries);
    const id = ++this.lastId;
    this.open = { id, first, end, askedMs: step.now.monoMs, pages: new Set(), boot: undefined };
    const rows = places.map(({ prefix, hash }) => ({ offset: prefix - first, hash: shortHash(hash) }));
    step.effects.push(toPeer(source.owner, { kind: 'refillRequest', id, vnode, first, end, rows, parts }));
  }
}

interface Pulled extends Source {
  /** What lies before it is here. */
  first: number;
  readonly end: number;
  /** The hashes of its parts have been: the rest is, row by row. */
  isCompared: boolean;
}

interface Question {
  readonly id: number;
  readonly first: number;
  readonly end: number;
  /** Or when something of the answer last came. */
  askedMs: number;
  readonly pages: Set<number>;
  /** The life that has sent them. */
  boot: string | undefined;
}

const SILENCE_MS = 3_000;
const SILENCE_MS_MAX = 48_000;

import { describeAnswer, describeRevision, type History, type Moment, type Version } from './history.ts';
import { type Obligation, type Obligations, obligationsOf, type Write } from './obligations.ts';
import { ABSENT, apply, follows, isVersionOf, mayExpireAt, observes, type State } from './state.ts';

/**
 * Returns why a history is not linearizable, or undefined if it is.
 *
 * This is the search of Wing and Gong, with Lowe's cache of visited positions. It is nearly linear here,
 * because revisions give the order of the acknowledged writes. It checks them too: a change of a live value
 * takes the next revision or the first of a later epoch, and a change of an absent key takes any higher one.
 * A touch keeps the revision, so only the expiries that clients saw give the order of touches.
 */
export function whyNotLinearizable(history: History): string | undefined {
  const obligations = obligationsOf(history);
  return obligations.mismatch ?? new Search(history, obligations).run();
}

/** The end of a partial linearization. */
interface Position {
  readonly state: State;
  /** The unexplained answers that may come next. All obligations from `next` on must wait for one of them. */
  readonly open: readonly Obligation[];
  readonly next: number;
  /** The writes of unknown outcome that have taken effect. */
  readonly used: readonly Write[];
}

/** A correct history needs about one position per write. */
const POSITIONS_MAX = 50_000;

class Search {
  private readonly required: readonly Obligation[];
  private readonly optional: readonly Write[];
  private readonly optionalTouches: readonly Write[];
  private readonly versions: readonly Version[];
  private readonly moments: readonly Moment[];
  /** For each index of `required`, the lowest revision that an answer from there on has. */
  private readonly lowestFrom: (bigint | undefined)[] = [];

  constructor({ operations, versions, rounds }: History, { required, optional }: Obligations) {
    this.required = required;
    // A conditional write fits fewer places, so it is tried first.
    this.optional = optional
      .filter((write) => !isTouch(write))
      .toSorted((a, b) => Number(isBlind(a)) - Number(isBlind(b)));
    this.optionalTouches = optional.filter(isTouch);
    this.versions = versions;
    this.moments = [...operations.flatMap(({ attempts }) => attempts), ...rounds];
    for (let i = required.length - 1; i >= 0; i--)
      this.lowestFrom[i] = lowest(this.lowestFrom[i + 1], required.slice(i, i + 1));
  }

  run(): string | undefined {
    let furthest = this.observe({ state: { ...ABSENT, revision: 0n }, open: [], next: 0, used: [] });
    const visited = new Set<string>();
    const stack: Iterator<Position>[] = [[furthest].values()];
    for (let top = stack.at(-1); top !== undefined && visited.size < POSITIONS_MAX; top = stack.at(-1)) {
      const step = top.next();
      if (step.done === true) {
        stack.pop();
        continue;
      }
      const position = this.observe(step.value);
      if (position.open.length === 0) return undefined;
      const id = idOf(position);
      if (visited.has(id)) continue;
      visited.add(id);
      if (explained(position) > explained(furthest)) furthest = position;
      stack.push(this.successors(position));
    }
    return (
      describeDeadEnd(furthest) + (stack.length > 0 ? ` (gave up after ${POSITIONS_MAX} positions)` : '')
    );
  }

  /** Explains every answer that observes the current state. Doing so at once never rules out an order. */
  private observe(position: Position): Position {
    const { state } = position;
    const open = position.open.filter((obligation) => !observes(obligation, state));
    let { next } = position;
    for (let each = this.required[next]; each !== undefined; each = this.required[++next]) {
      if (each.sent > deadlineOf(open)) break;
      if (!observes(each, state)) open.push(each);
    }
    return { ...position, open, next };
  }

  private *successors(position: Position): Iterator<Position> {
    const { state, open, next, used } = position;
    const deadline = deadlineOf(open);
    const ceiling = lowest(this.lowestFrom[next], open);
    const isNext = (revision: bigint) => follows(revision, state) && revision <= (ceiling ?? revision);
    const isReady = ({ refusals, sent }: Write) =>
      sent < deadline && refusals.every((refusal) => refusal.sent < deadline && !open.includes(refusal));
    for (const obligation of open) {
      const { write, answer } = obligation;
      if (write === undefined || answer.kind !== 'written') continue;
      const isSameVersion = answer.revision === state.revision && answer.etag === state.etag;
      if (!(isTouch(write) ? isSameVersion : isNext(answer.revision))) continue;
      const after = isReady(write) ? apply(write, state) : undefined;
      if (after === undefined || after.counter !== answer.counter) continue;
      if (answer.existed !== (state.content !== undefined)) continue;
      if (answer.isRepeat === false && !mayExpireAt(after, answer.expiresAtMs)) continue;
      const written = { ...after, revision: answer.revision, etag: answer.etag };
      yield { ...position, state: written, open: open.filter((other) => other !== obligation) };
    }
    const expiryMs = Math.min(...state.expiriesMs);
    if (this.moments.some(({ tick, wallMs }) => wallMs >= expiryMs && tick < deadline))
      yield { ...position, state: { ...ABSENT, revision: state.revision } };
    // These may be used again. Any subset of them fits one revision, which would be too many positions to track.
    for (const touch of this.optionalTouches) {
      const after = isReady(touch) ? apply(touch, state) : undefined;
      if (after === undefined) continue;
      const touched = { ...state, expiriesMs: after.expiriesMs };
      if (this.versions.some((version) => isVersionOf(touched, version)))
        yield { ...position, state: touched };
    }
    const versions = this.versions.filter(({ revision }) => isNext(revision));
    if (versions.length === 0) return;
    const tried = new Set<string>();
    for (const write of this.optional) {
      const after = isReady(write) && !used.includes(write) ? apply(write, state) : undefined;
      if (after === undefined || (after.content === undefined && state.content === undefined)) continue;
      // Equal writes that have both been sent are interchangeable.
      const twin = JSON.stringify([write.command, after.expiriesMs]);
      if (tried.has(twin)) continue;
      tried.add(twin);
      for (const version of versions) {
        if (!('isUnseen' in version) && version.content !== after.content) continue;
        const etag = 'isUnseen' in version ? undefined : version.etag;
        yield { ...position, state: { ...after, revision: version.revision, etag }, used: [...used, write] };
      }
    }
  }
}

/** Returns the lowest among `revision` and the revisions that the answers prove to exist. */
function lowest(revision: bigint | undefined, obligations: readonly Obligation[]): bigint | undefined {
  return obligations.reduce((least, { answer, write }) => {
    const isProof = answer.kind === 'found' || (answer.kind === 'written' && write !== undefined);
    return isProof && (least === undefined || answer.revision < least) ? answer.revision : least;
  }, revision);
}

/** Returns when the first of these answers arrived. Nothing that was sent later can precede them all. */
function deadlineOf(open: readonly Obligation[]): number {
  return open.reduce((first, { answered }) => Math.min(first, answered), Number.POSITIVE_INFINITY);
}

function isTouch({ command }: Write): boolean {
  return command.kind === 'touch';
}

function isBlind({ command }: Write): boolean {
  return command.condition === undefined;
}

function explained({ open, next }: Position): number {
  return next - open.length;
}

function idOf({ state, open, next, used }: Position): string {
  const { revision, etag, content, expiriesMs } = state;
  const sent = used.map((write) => write.sent).toSorted((a, b) => a - b);
  return [revision, etag, content, expiriesMs, next, open.map(({ answered }) => answered), sent].join('|');
}

function describeDeadEnd({ state, open }: Position): string {
  const deadline = deadlineOf(open);
  const stuck = open
    .filter(({ answered }) => answered === deadline)
    .map(({ name, answer }) => `${name} (${describeAnswer(answer)})`);
  return `no order explains ${stuck.join()} after ${state.content ?? 'absent'} at ${describeRevision(state.revision)}`;
}

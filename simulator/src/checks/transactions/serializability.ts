import { must } from '@circlet/shared/assert.ts';
import { describeAnswer, describeRevision, type Moment, type Version } from '../atomic/history.ts';
import { effectOf } from '../atomic/model.ts';
import {
  ABSENT,
  apply,
  follows,
  hasExpired,
  isVersionOf,
  mayExpireAt,
  observes,
  type State,
} from '../atomic/state.ts';
import { type Action, actionsOf } from './actions.ts';
import { isWrite, type JointHistory } from './history.ts';

/**
 * Returns why a history is not strictly serializable, or undefined if it is.
 *
 * This is the search of `whyNotLinearizable`, over the states of all keys at once. Two things keep it short. A key's
 * revision never passes one that an answer has yet to show, and a write of unknown outcome is tried only as a version that
 * some disk has stored.
 */
export function whyNotSerializable(history: JointHistory): string | undefined {
  const actions = actionsOf(history);
  return typeof actions === 'string' ? actions : new Search(history, actions).run();
}

/** The end of a partial order. */
interface Position {
  readonly states: readonly State[];
  /** The unexplained answers that may come next. All from `next` on must wait for one of them. */
  readonly open: readonly Action[];
  readonly next: number;
  /** The writes of unknown outcome that have taken effect. */
  readonly used: readonly Action[];
}

type AnsweredPart = Action['parts'][number];

/** A correct history needs a few positions per write. */
const POSITIONS_MAX = 50_000;

class Search {
  /** In the order of `sent`. */
  private readonly required: readonly Action[];
  private readonly optional: readonly Action[];
  private readonly keys: readonly {
    readonly versions: readonly Version[];
    readonly moments: readonly Moment[];
  }[];

  constructor({ keys, transactions }: JointHistory, actions: readonly Action[]) {
    this.required = actions
      .filter(({ answered }) => Number.isFinite(answered))
      .toSorted((a, b) => a.sent - b.sent);
    this.optional = actions.filter(({ answered }) => !Number.isFinite(answered));
    this.keys = keys.map(({ operations, versions, rounds }, key) => {
      const requests = [
        ...operations,
        ...transactions.filter(({ parts }) => parts.some((part) => part.key === key)),
      ];
      return { versions, moments: [...requests.flatMap(({ attempts }): Moment[] => attempts), ...rounds] };
    });
  }

  run(): string | undefined {
    const states = this.keys.map(() => ({ ...ABSENT, revision: 0n }));
    let furthest = this.observe({ states, open: [], next: 0, used: [] });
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

  /** Explains every answer that observes the current states. Doing so at once never rules out an order. */
  private observe(position: Position): Position {
    const isExplained = ({ isChange, parts, wallsMs }: Action) =>
      !isChange && parts.every((part) => sees(part, stateOf(position, part), Math.min(...wallsMs)));
    const open = position.open.filter((action) => !isExplained(action));
    let { next } = position;
    for (let each = this.required[next]; each !== undefined; each = this.required[++next]) {
      if (each.sent > deadlineOf(open)) break;
      if (!isExplained(each)) open.push(each);
    }
    return { ...position, open, next };
  }

  private *successors(position: Position): Iterator<Position> {
    const { open, next, used } = position;
    const deadline = deadlineOf(open);
    const unexplained = [...open, ...this.required.slice(next)];
    const ready = [...open.filter(({ isChange }) => isChange), ...this.optional].filter(
      (action) =>
        action.sent < deadline &&
        !used.includes(action) &&
        !unexplained.some(({ answered }) => action.refusals.includes(answered)),
    );
    for (const action of ready) {
      for (const states of this.outcomesOf(action, position)) {
        if (!unexplained.every((other) => other === action || staysPossible(other, states))) continue;
        // As for one key, a touch of unknown outcome may be used again.
        const isUsedUp = !open.includes(action) && action.parts[0]?.command?.kind !== 'touch';
        yield {
          states,
          next,
          open: open.filter((other) => other !== action),
          used: isUsedUp ? [...used, action] : used,
        };
      }
    }
    for (const [key, { expiriesMs, revision }] of position.states.entries()) {
      const expiryMs = Math.min(...expiriesMs);
      if (!this.keys[key]?.moments.some(({ tick, wallMs }) => wallMs >= expiryMs && tick < deadline))
        continue;
      const states = position.states.with(key, { ...ABSENT, revision });
      if (unexplained.every((other) => staysPossible(other, states))) yield { ...position, states };
    }
  }

  /** Returns the states that a write can leave. It gives all its keys the revision and ETag of the first. */
  private outcomesOf({ parts, wallsMs }: Action, position: Position): readonly (readonly State[])[] {
    const writes: (AnsweredPart & { readonly before: State; readonly after: State })[] = [];
    for (const part of parts) {
      const { command, answer } = part;
      const before = stateOf(position, part);
      if (!isWrite(command)) {
        if (!sees(part, before, Math.min(...wallsMs))) return [];
        continue;
      }
      const after = apply({ command, wallsMs }, before);
      if (after === undefined) return [];
      if (answer.kind === 'written') {
        if (answer.counter !== after.counter || answer.existed === (before.content === undefined)) return [];
        if (answer.isRepeat === false && !mayExpireAt(after, answer.expiresAtMs)) return [];
      }
      writes.push({ ...part, before, after: { ...before, ...after } });
    }
    const { key, command, answer, before, after } = must(writes[0], 'a change writes a key');
    const { versions } = must(this.keys[key], 'a key of the history');
    if (command?.kind === 'touch') {
      const fits =
        answer.kind === 'written'
          ? answer.revision === before.revision && answer.etag === before.etag
          : versions.some((version) => isVersionOf(after, version));
      return fits ? [position.states.with(key, after)] : [];
    }
    const isUnnoticeable = writes.every((each) => (each.before.content ?? each.after.content) === undefined);
    const candidates =
      answer.kind === 'written'
        ? [answer]
        : versions.filter(
            (version) => !isUnnoticeable && ('isUnseen' in version || version.content === after.content),
          );
    return candidates
      .filter(({ revision }) => writes.every((each) => revision > each.before.revision))
      .filter(({ revision }) => writes.some((each) => follows(revision, each.before)))
      .map((version) =>
        writes.reduce((states, each) => {
          const etag = 'etag' in version && each.after.content !== undefined ? version.etag : undefined;
          return states.with(each.key, { ...each.after, revision: version.revision, etag });
        }, position.states),
      );
  }
}

/** Returns whether a part that changes nothing gets its answer in this state. */
function sees({ command, answer }: AnsweredPart, state: State, wallMs: number): boolean {
  if (command?.kind !== 'check') return observes({ command, answer, wallMs }, state);
  // Only its condition can refuse a delete.
  const test = { kind: 'delete', condition: command.condition } as const;
  if (answer.kind === 'refused') return observes({ command: test, answer, wallMs }, state);
  return !hasExpired(state, wallMs) && typeof effectOf(test, state) !== 'string';
}

/** Returns false if a key has gone past the version that the action has shown or written. */
function staysPossible({ parts, isChange }: Action, states: readonly State[]): boolean {
  return parts.every((part) => {
    const { command, answer } = part;
    if (answer.kind !== 'found' && !(answer.kind === 'written' && isChange)) return true;
    const { revision, etag } = stateOf({ states }, part);
    const keepsVersion = answer.kind === 'found' || command?.kind === 'touch';
    return (
      revision < answer.revision || (keepsVersion && revision === answer.revision && etag === answer.etag)
    );
  });
}

function stateOf({ states }: Pick<Position, 'states'>, { key }: AnsweredPart): State {
  return must(states[key], 'a key of the history');
}

/** Returns when the first of these answers arrived. Nothing that was sent later can precede them all. */
function deadlineOf(open: readonly Action[]): number {
  return Math.min(...open.map(({ answered }) => answered));
}

function explained({ open, next }: Position): number {
  return next - open.length;
}

function idOf({ states, open, next, used }: Position): string {
  const keys = states.map(({ revision, etag, content, expiriesMs }) => [revision, etag, content, expiriesMs]);
  const sent = used.map((write) => write.sent).toSorted((a, b) => a - b);
  return [...keys, next, open.map(({ answered }) => answered), sent].join('|');
}

function describeDeadEnd(position: Position): string {
  const deadline = deadlineOf(position.open);
  const stuck = must(
    position.open.find(({ answered }) => answered === deadline),
    'an answer is open',
  );
  const parts = stuck.parts.map((part) => {
    const { content = 'absent', revision } = stateOf(position, part);
    const answer = part.answer.kind === 'none' ? 'checked' : describeAnswer(part.answer);
    return `key ${part.key} ${answer} after ${content} at ${describeRevision(revision)}`;
  });
  return `no order explains ${stuck.name}: ${parts.join('; ')}`;
}

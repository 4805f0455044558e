import type { Grant, LockResult } from '@circlet/coordinator/core/locks/contract.ts';
import type { Blame } from '../../checks/key-ledger.ts';

/** One acquisition, as its client sees it. */
export interface Turn {
  readonly name: string;
  readonly beganMs: number;
  /** Its request that is waiting now. */
  waiting: { readonly sentMs: number; readonly untilMs: number } | undefined;
  /** The client counts on the lock until then. */
  ownsUntilMs: number;
}

/** Without faults, a request has its place and a handover has arrived within this time. */
const PROMPT_MS = 400;

/** Checks invariant 19 against what the clients of one lock are told. */
export class Turns {
  /** Whether order and promptness are due: there is no fault, no client dies, and none has left a trace. */
  isCalm = true;
  grants = 0;
  private readonly blame: Blame;
  private readonly open = new Set<Turn>();
  private last: { readonly token: bigint; readonly name: string } = { token: 0n, name: 'nobody' };
  private releasedMs = 0;
  /** The name of the turn to which each token belongs. */
  private readonly names = new Map<string, string>();

  constructor(blame: Blame) {
    this.blame = blame;
  }

  begin(name: string, nowMs: number): Turn {
    const turn = { name, beganMs: nowMs, waiting: undefined, ownsUntilMs: 0 };
    this.open.add(turn);
    return turn;
  }

  onGrant(turn: Turn, { token }: Grant, nowMs: number): void {
    const others = [...this.open].filter((other) => other !== turn);
    const owner = others.find(({ ownsUntilMs }) => ownsUntilMs > nowMs);
    if (owner !== undefined) this.blame('I19', `${turn.name} gets the lock while ${owner.name} has it`);
    if (BigInt(token) <= this.last.token)
      this.blame('I19', `${turn.name} gets a token that is not above that of ${this.last.name}`);
    this.last = { token: BigInt(token), name: turn.name };
    this.grants++;
    if (!this.isCalm) return;
    const waitsSince = ({ waiting }: Turn): number =>
      waiting !== undefined && waiting.untilMs > nowMs + PROMPT_MS
        ? waiting.sentMs
        : Number.POSITIVE_INFINITY;
    const passed = others.find((other) => waitsSince(other) < turn.beganMs - PROMPT_MS);
    if (passed !== undefined) this.blame('I19', `${turn.name} overtakes ${passed.name}`);
    const idleMs = nowMs - Math.max(this.releasedMs, Math.min(...[...this.open].map(waitsSince)));
    if (idleMs > PROMPT_MS)
      this.blame(
        'I19',
        `the lock has had waiters and no owner for ${Math.round(idleMs)} ms before ${turn.name}`,
      );
  }

  /** Checks that a value belongs to its token, in grants and refusals alike. Each value begins with the name of its turn. */
  onResult(name: string, result: LockResult): void {
    const shown = result.kind === 'granted' ? result : result.kind === 'held' ? result.by : undefined;
    if (shown === undefined) return;
    const { token, value = '' } = shown;
    const [author = ''] = value.split(' ');
    const isOwn = result.kind === 'granted' ? author === name : author !== '';
    if (!isOwn || author !== (this.names.get(token) ?? author))
      this.blame('I19', `${name} is shown the value "${value}", which does not belong to the token ${token}`);
    this.names.set(token, author);
  }

  onLost(turn: Turn, nowMs: number): void {
    if (turn.ownsUntilMs > nowMs) this.blame('I19', `${turn.name} has lost the lock within its lease`);
  }

  end(turn: Turn, nowMs: number): void {
    if (turn.ownsUntilMs > 0) this.releasedMs = nowMs;
    this.open.delete(turn);
  }
}

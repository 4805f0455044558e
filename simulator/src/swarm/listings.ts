import type { NoResponse } from '@circlet/coordinator/core/admin/operator-requests.ts';
import type { ListResponse } from '@circlet/coordinator/core/list/page.ts';
import { must } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { keyAfter, prefixEnd } from '@circlet/shared/protocol/listing.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { AnswerChecks, Claims } from './answer-checks.ts';
import type { Calls } from './calls.ts';
import type { ClientsOptions, Operation, PlanKey } from './operation.ts';
import type { Tally } from './tally.ts';

/** All keys are in one bucket. */
const FIRST = fullKey(Buffer.from('bucket'), new Uint8Array(0));
const GIVE_UP_MS = 200;

/** Clients that list all keys: what is there is listed, once and in order, and what is gone is not. */
export class Listings {
  private readonly options: ClientsOptions;
  private readonly calls: Calls;
  private readonly checks: AnswerChecks;
  private readonly tally: Tally;

  constructor(options: ClientsOptions, calls: Calls, checks: AnswerChecks, tally: Tally) {
    this.options = options;
    this.calls = calls;
    this.checks = checks;
    this.tally = tally;
  }

  begin(operation: Operation): void {
    const { step, ended } = operation;
    const { story, keys, plan } = this.options;
    const via = this.calls.coordinator(step, 0);
    const { timeoutMs } = step.quorum;
    const r = Math.floor(plan.shape.replicas / 2) + 1;
    const quorum = { sloppy: false, r, timeoutMs };
    const claims = keys.map((key) =>
      this.checks.claimsFor({ ...operation, key, step: { ...step, quorum } }, undefined),
    );
    let isOver = false;
    const over = (answer: ListResponse | NoResponse | undefined) => {
      if (isOver) return;
      isOver = true;
      this.tally.answer(answer?.kind ?? 'no answer');
      this.calls.tell(operation, `list ${step.id}: ${answer?.kind ?? 'no answer'}`);
      if (answer?.kind === 'listed') {
        this.tally.success(step);
        this.check(`${operation.client.name}'s list ${step.id}`, answer, from, claims);
      }
      ended();
    };
    this.calls.tell(operation, `lists all keys through ${via} r=${r}`);
    // Some go on from where a page could have ended.
    const from = step.id % 3 === 0 ? FIRST : keyAfter(must(keys[step.id % keys.length], 'a key').key);
    const request = {
      from,
      end: prefixEnd(FIRST),
      limit: 1 + (step.id % (2 * keys.length)),
      r,
      timeoutMs,
    };
    story.world.list(via, { ...request, atMs: story.wallMs }, (answer) =>
      this.calls.later(0, () => over(answer)),
    );
    this.calls.later(timeoutMs + GIVE_UP_MS, () => over(undefined));
  }

  private check(
    who: string,
    { names, next, missing }: ListResponse,
    from: Uint8Array,
    claims: readonly Claims[],
  ): void {
    const { keys, blame, watch } = this.options;
    const listed = names.map(({ key }) => latin1(key));
    if (listed.some((name, i) => i > 0 && name <= (listed[i - 1] ?? '')))
      blame('I6', `${who} is not in order`);
    if (names.some(({ key }) => Buffer.compare(key, from) < 0)) blame('I6', `${who} has what is before it`);
    const vnodes = watch.topologies.newest?.vnodes ?? 1;
    const isTold = ({ key }: PlanKey) =>
      Buffer.compare(key, from) >= 0 &&
      (next === undefined || Buffer.compare(key, next) < 0) &&
      !missing.includes(vnodeOf(positionOf(key), vnodes));
    keys.forEach((key, i) => {
      const claim = claims[i]?.absent;
      const name = names.find((each) => Buffer.compare(each.key, key.key) === 0);
      if (claim === undefined) return;
      const there = key.ledger.certainlyLive(claim, undefined);
      if (name === undefined && there !== undefined && isTold(key))
        blame('I6', `${who} lacks ${key.name}, where ${there} is`);
      if (name?.isUnsure === false && key.ledger.isCertainlyGone(claim, undefined))
        blame('I2', `${who} has ${key.name}, where nothing can be`);
    });
  }
}

import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { NoResponse } from '@circlet/coordinator/core/admin/operator-requests.ts';
import type { ListRequest, ListResponse } from '@circlet/coordinator/core/list/page.ts';
import { must } from '@circlet/shared/assert.ts';
import { keyAfter, prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { ResponseChecks, Claims } from './response-checks.ts';
import type { Calls } from './calls.ts';
import type { ClientsOptions, Operation, PlanKey } from './operation.ts';
import type { Tally } from './tally.ts';

/** The start of the one bucket that holds all keys. */
const FIRST = fullKey(Buffer.from('bucket'), new Uint8Array(0));
const GIVE_UP_MS = 200;

/** The product sorts with `compareBytes`, so a check that used it too would excuse its faults. */
function isBefore(a: Uint8Array, b: Uint8Array): boolean {
  return latin1(a) < latin1(b);
}

/** Lists keys and checks the result: every live key appears once and in order, and no deleted key appears. */
export class Listings {
  private readonly options: ClientsOptions;
  private readonly calls: Calls;
  private readonly checks: ResponseChecks;
  private readonly tally: Tally;

  constructor(options: ClientsOptions, calls: Calls, checks: ResponseChecks, tally: Tally) {
    this.options = options;
    this.calls = calls;
    this.checks = checks;
    this.tally = tally;
  }

  begin(operation: Operation): void {
    const { step, ended } = operation;
    const { story, keys, watch } = this.options;
    const via = this.calls.coordinator(step, 0);
    const { timeoutMs } = step.quorum;
    const r = Math.floor((watch.topologies.newest?.topology.replicas ?? 1) / 2) + 1;
    const quorum = { sloppy: false, timeoutMs };
    const claims = keys.map((key) =>
      this.checks.claimsFor({ ...operation, key, step: { ...step, quorum } }, undefined),
    );
    let isFinished = false;
    const finish = (response: ListResponse | NoResponse | undefined) => {
      if (isFinished) return;
      isFinished = true;
      this.tally.countResponse(response?.kind ?? 'no answer');
      this.calls.narrate(operation, `list ${step.id}: ${response?.kind ?? 'no answer'}`);
      if (response?.kind === 'listed') {
        this.tally.countSuccess(step);
        this.check(`${operation.client.name}'s list ${step.id}`, response, request, claims);
      }
      ended();
    };
    this.calls.narrate(operation, `lists keys through ${via} r=${r}`);
    // Some listings start after a key, as a later page would.
    const from = step.id % 3 === 0 ? FIRST : keyAfter(must(keys[step.id % keys.length], 'a key').key);
    const other = must(keys[(step.id >> 2) % keys.length], 'a key').key;
    const request = {
      from,
      end: step.id % 5 === 0 && isBefore(from, other) ? other : prefixEnd(FIRST),
      reverse: step.id % 7 < 3,
      limit: 1 + (step.id % (2 * keys.length)),
      r,
      rLevel: 'quorum' as const,
      timeoutMs,
    };
    story.world.list(via, { ...request, atMs: story.wallMs }, (response) =>
      this.calls.later(0, () => finish(response)),
    );
    this.calls.later(timeoutMs + GIVE_UP_MS, () => finish(undefined));
  }

  private check(
    source: string,
    { names, next, missing }: ListResponse,
    { from, end, reverse }: Pick<ListRequest, 'from' | 'end' | 'reverse'>,
    claims: readonly Claims[],
  ): void {
    const { keys, blame, watch } = this.options;
    const ascending = reverse ? names.toReversed() : names;
    if (ascending.some(({ key }, i) => !isBefore(ascending[i - 1]?.key ?? FIRST, key)))
      blame('I6', `${source} is not in order`);
    const [lower, upper] = reverse ? [next ?? from, end] : [from, next ?? end];
    const isCovered = (key: Uint8Array) => !isBefore(key, lower) && isBefore(key, upper);
    if (names.some(({ key }) => !isCovered(key))) blame('I6', `${source} has a key outside its range`);
    const vnodes = watch.topologies.newest?.vnodes ?? 1;
    const isInPage = ({ key }: PlanKey) =>
      isCovered(key) && !missing.includes(vnodeOf(positionOf(key), vnodes));
    keys.forEach((key, i) => {
      const claim = claims[i]?.absent;
      const name = names.find((each) => latin1(each.key) === latin1(key.key));
      if (claim === undefined) return;
      const live = key.ledger.certainlyLive(claim, undefined);
      if (name === undefined && live !== undefined && isInPage(key))
        blame('I6', `${source} lacks ${key.name}, although ${live} exists`);
      if (name?.isUnsure === false && key.ledger.isCertainlyGone(claim, undefined))
        blame('I2', `${source} has ${key.name}, although no value can exist`);
    });
  }
}

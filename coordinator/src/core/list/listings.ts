import type { ClusterState } from '../cluster/cluster-state.ts';
import { downAfterOf } from '../request/quorum.ts';
import type { Operations } from '../rpc/operations.ts';
import type { Cycle } from '../cycle.ts';
import { ListOperation } from './listing.ts';
import type { ListRequest, ListResponse } from './page.ts';

/** Each listing queries the whole cluster, so only this many small pages and this many large ones do that at once. */
const TURNS = 16;
/** A small page needs one request to each owner, and must not wait behind those that need a hundred. */
const SMALL_PAGE_KEYS = 100;
/** These two bound the memory of the listings that have begun, which includes those that have stalled. */
const RUNNING_MAX = 256;
const KEYS_MAX = 160_000;
const WAITING_MAX = 256;

interface Waiting {
  readonly request: ListRequest;
  readonly deadlineMs: number;
}

/** The listings of one size. */
interface Lane {
  waiting: Waiting[];
  turns: number;
  /** The keys that its running listings may hold. */
  keys: number;
}

/**
 * Starts a {@link ListOperation} for each list request, in the order of arrival among those of its size. A listing that
 * stalls gives its turn to the next. A request that has waited for half of its timeout is refused.
 */
export class Listings {
  private readonly cycle: Cycle;
  private readonly clusterState: Pick<ClusterState, 'takesRequests'>;
  private readonly operations: Pick<Operations, 'begin' | 'recordIn'>;
  private readonly small: Lane = { waiting: [], turns: 0, keys: 0 };
  private readonly large: Lane = { waiting: [], turns: 0, keys: 0 };
  private running = 0;

  constructor(
    cycle: Cycle,
    clusterState: Pick<ClusterState, 'takesRequests'>,
    operations: Pick<Operations, 'begin' | 'recordIn'>,
  ) {
    this.cycle = cycle;
    this.clusterState = clusterState;
    this.operations = operations;
  }

  begin(request: ListRequest): void {
    const { waiting } = request.limit <= SMALL_PAGE_KEYS ? this.small : this.large;
    if (!this.clusterState.takesRequests(downAfterOf(request))) this.refuse(request, 'not_ready');
    else if (waiting.length >= WAITING_MAX) this.refuse(request, 'overloaded');
    else waiting.push({ request, deadlineMs: this.cycle.nowMs + request.timeoutMs });
  }

  /** Starts the listings for which there is room. Call it after each event. */
  advance(): void {
    this.startWaiting(this.small);
    this.startWaiting(this.large);
  }

  tick(): void {
    const isLate = ({ request, deadlineMs }: Waiting) =>
      this.cycle.nowMs >= deadlineMs - request.timeoutMs / 2;
    for (const lane of [this.small, this.large]) {
      for (const { request } of lane.waiting.filter(isLate)) this.refuse(request, 'overloaded');
      lane.waiting = lane.waiting.filter((each) => !isLate(each));
    }
  }

  private startWaiting(lane: Lane): void {
    while (lane.turns < TURNS && lane.keys < KEYS_MAX && this.running < RUNNING_MAX) {
      const next = lane.waiting.shift();
      if (next === undefined) return;
      this.start(lane, next);
    }
  }

  private start(lane: Lane, { request, deadlineMs }: Waiting): void {
    const { cycle, operations } = this;
    this.running++;
    lane.turns++;
    lane.keys += request.limit;
    let hasTurn = true;
    const endTurn = () => {
      if (hasTurn) lane.turns--;
      hasTurn = false;
    };
    const onDone = (response: ListResponse) => {
      endTurn();
      this.running--;
      lane.keys -= request.limit;
      cycle.respond(request.id, response);
    };
    operations.begin(
      new ListOperation(cycle.nextId(), request, deadlineMs, { onStalled: endTurn, onDone }),
      undefined,
      operations.recordIn(request.traceBuffer),
    );
  }

  private refuse({ id }: ListRequest, why: 'not_ready' | 'overloaded'): void {
    this.cycle.respond(id, { kind: 'noResponse', why });
  }
}

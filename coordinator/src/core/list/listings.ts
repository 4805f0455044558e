import type { ClusterState } from '../cluster/cluster-state.ts';
import { patienceOf } from '../request/quorum.ts';
import type { Operations } from '../rpc/operations.ts';
import type { Step } from '../step.ts';
import { ListOperation } from './listing.ts';
import type { ListRequest, ListResponse } from './page.ts';

/** Each running listing queries the whole cluster, and can hold ten thousand keys. */
const RUNNING_MAX = 16;
const WAITING_MAX = 256;

interface Waiting {
  readonly request: ListRequest;
  readonly deadlineMs: number;
}

/**
 * Starts a {@link ListOperation} for each list request, in the order of arrival. A request that has waited for half of its
 * timeout is refused.
 */
export class Listings {
  private readonly step: Step;
  private readonly clusterState: Pick<ClusterState, 'takesRequests'>;
  private readonly operations: Pick<Operations, 'begin' | 'recordIn'>;
  private waiting: Waiting[] = [];
  private running = 0;

  constructor(
    step: Step,
    clusterState: Pick<ClusterState, 'takesRequests'>,
    operations: Pick<Operations, 'begin' | 'recordIn'>,
  ) {
    this.step = step;
    this.clusterState = clusterState;
    this.operations = operations;
  }

  begin(request: ListRequest): void {
    const { step } = this;
    if (!this.clusterState.takesRequests(patienceOf(request))) this.refuse(request, 'not_ready');
    else if (this.waiting.length >= WAITING_MAX) this.refuse(request, 'overloaded');
    else this.waiting.push({ request, deadlineMs: step.nowMs + request.timeoutMs });
  }

  /** Starts the listings for which there is room. Call it after each event. */
  advance(): void {
    while (this.running < RUNNING_MAX) {
      const next = this.waiting.shift();
      if (next === undefined) return;
      this.start(next);
    }
  }

  tick(): void {
    const isLate = ({ request, deadlineMs }: Waiting) =>
      this.step.nowMs >= deadlineMs - request.timeoutMs / 2;
    for (const { request } of this.waiting.filter(isLate)) this.refuse(request, 'overloaded');
    this.waiting = this.waiting.filter((each) => !isLate(each));
  }

  private start({ request, deadlineMs }: Waiting): void {
    const { step, operations } = this;
    this.running++;
    const done = (response: ListResponse) => {
      this.running--;
      step.respond(request.id, response);
    };
    operations.begin(
      new ListOperation(step.nextId(), request, deadlineMs, done),
      undefined,
      operations.recordIn(request.traceBuffer),
    );
  }

  private refuse({ id }: ListRequest, why: 'not_ready' | 'overloaded'): void {
    this.step.respond(id, { kind: 'noResponse', why });
  }
}

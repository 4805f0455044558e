import { weightOfListing } from '../admission/costs.ts';
import { tenantOf } from '../admission/tenant.ts';
import type { Ticket } from '../admission/admission.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import { callback, Failed, type Flow } from '../flow/flow.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { ActiveRequests } from '../request/active-requests.ts';
import type { Operations } from '../rpc/operations.ts';
import { ListOperation } from './listing.ts';
import type { ListRequest, ListResponse } from './page.ts';

/** Runs a {@link ListOperation} for each list request. */
export class Listings {
  private readonly cycle: CoordinatorCycle;
  private readonly scheduler: Scheduler;
  private readonly operations: Operations;
  private readonly requests: ActiveRequests;

  constructor(
    cycle: CoordinatorCycle,
    scheduler: Scheduler,
    operations: Operations,
    requests: ActiveRequests,
  ) {
    this.cycle = cycle;
    this.scheduler = scheduler;
    this.operations = operations;
    this.requests = requests;
  }

  begin(request: ListRequest): void {
    const { id, from, timeoutMs, downAfterMs } = request;
    const respond = (result: ListResponse | Failed): void => {
      this.requests.close(id);
      const why =
        result instanceof Failed && result.failure.code === 'overloaded' ? 'overloaded' : 'not_ready';
      this.cycle.respond(id, result instanceof Failed ? { kind: 'noResponse', why } : result);
    };
    const quorum = { ...this.requests.majority(timeoutMs), downAfterMs };
    const ticket = this.requests.open(request, tenantOf(request.caller, from), quorum, undefined);
    if (ticket instanceof Failed) respond(ticket);
    else this.scheduler.start(this.list(request, ticket), respond);
  }

  private *list(request: ListRequest, ticket: Ticket): Flow<ListResponse> {
    const { cycle, operations } = this;
    const { from: key, r: owners, limit, enough = limit, timeoutMs } = request;
    const deadlineMs = cycle.nowMs + timeoutMs;
    const weight = weightOfListing(enough);
    yield* this.requests.dispatcher.dispatch(ticket, {
      kind: 'listing',
      key,
      owners,
      weight,
      following: 0,
      timeoutMs,
      deadlineMs,
    });
    return yield* callback<ListResponse>((done) =>
      operations.begin(
        new ListOperation(cycle.nextId(), request, deadlineMs, done),
        undefined,
        operations.recordIn(request.traceBuffer),
      ),
    );
  }
}

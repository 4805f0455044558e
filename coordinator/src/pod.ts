import { identityOf, newBoot } from '@circlet/shared/adapters/identity.ts';
import type { Secrets } from '@circlet/shared/adapters/secrets.ts';
import { systemClock, systemScheduler } from '@circlet/shared/adapters/system-clock.ts';
import type { Reading } from '@circlet/otel/metrics/instruments.ts';
import { processTracer, serving } from '@circlet/otel/traces/tracing.ts';
import { trafficReadings } from '@circlet/otel/metrics/traffic-metrics.ts';
import { Host } from '@circlet/shared/host/host.ts';
import type { Transport } from '@circlet/shared/host/ports.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { TopologyDigest } from '@circlet/shared/ring/topology.ts';
import { ByteBudget } from './service/byte-budget.ts';
import { clusterView } from './service/cluster-view.ts';
import type { Change, ChangeAnswer, Untold } from './core/admin/changes.ts';
import {
  type Answer,
  type ClientAnswer,
  type ClientRequest,
  type OperatorAnswer,
  overloaded,
} from './core/client.ts';
import {
  type AskedEvent,
  type ChangeEvent,
  Coordinator,
  type CoordinatorOptions,
  type ListEvent,
  type LossEvent,
} from './core/coordinator.ts';
import type { OperationReport, OperationEvent } from './core/rpc/report.ts';
import { InFlight } from './core/rpc/in-flight.ts';
import type { ListAnswer, ListRequest } from './core/list/listing.ts';
import type { LossAnswer, LossRequest } from './core/admin/hint-discards.ts';
import type { CoordinatorTimer } from './core/step.ts';
import type { AdminPort, ClusterView, CoordinatorPort, Submission } from './service/port.ts';
import { RequestCount } from './service/request-count.ts';
import { RequestFigures } from './telemetry/request-metrics.ts';
import { withPassedOver } from './telemetry/skipped-nodes.ts';
import { RequestTraces } from './telemetry/request-traces.ts';

/** A coordinator pod without its HTTP server: the machine, the bus, and requests as promises. */
export interface CoordinatorPodOptions extends Omit<CoordinatorOptions, 'clusterKey' | 'responses'> {
  readonly name: string;
  readonly secrets: Secrets;
  readonly version: string;
  readonly transport: Transport;
  readonly notice: (notice: LogEvent) => void;
}

interface Waiting {
  readonly id: number;
  readonly isOwn: boolean;
  /** Of a request that is explained: its operations so far, as each began. */
  readonly begun: OperationReport[] | undefined;
  readonly resolve: (answer: ClientAnswer) => void;
}

type RareAnswer = OperatorAnswer | ListAnswer;

function isRare(answer: Exclude<Answer, OperationEvent>): answer is RareAnswer {
  return (
    answer.kind === 'listed' || answer.kind === 'told' || answer.kind === 'loss' || answer.kind === 'untold'
  );
}

export class CoordinatorPod implements CoordinatorPort, AdminPort {
  readonly cluster: ClusterView;
  readonly figures = new RequestFigures();
  /** The HTTP server counts its responses here, and the machine admits large reads by what is left. */
  readonly responses: ByteBudget;
  readonly requests: RequestCount;
  private readonly options: CoordinatorPodOptions;
  private readonly host: Host<AskedEvent, CoordinatorTimer, Answer>;
  private machine: Coordinator;
  private readonly waiting = new InFlight<Waiting>();
  /** Of operators and listings, by id: there are few. */
  private readonly operating = new Map<number, (answer: RareAnswer) => void>();
  /** Undefined when this process traces nothing. */
  private readonly traces: RequestTraces | undefined;
  private lastId = 0;

  constructor(options: CoordinatorPodOptions) {
    const tracer = processTracer();
    this.traces = tracer && new RequestTraces(tracer);
    const { clusterKey } = options.secrets;
    const identity = identityOf(options.cluster, clusterKey, 'coordinator', options.name);
    this.options = options;
    this.requests = new RequestCount(options.requestsMax);
    this.responses = new ByteBudget(options.bytesMax);
    const build = () => new Coordinator({ ...options, clusterKey, responses: this.responses });
    this.machine = build();
    this.cluster = clusterView(
      options.cluster,
      options.version,
      () => this.machine.membership,
      options.transport,
    );
    this.host = new Host({
      identity,
      build: (boot) => {
        if (boot !== identity.boot) this.machine = build();
        return this.machine;
      },
      transport: options.transport,
      clock: systemClock,
      scheduler: systemScheduler(),
      respond: (id, answer) => this.settle(id, answer),
      log: options.notice,
      newBoot,
      isFatal: () => false,
      fatal: () => undefined,
      dropped: (event) => {
        if (event.kind === 'request') this.settle(event.request.id, INTERNAL_UNSENT);
        if (event.kind === 'list' || event.kind === 'change' || event.kind === 'loss')
          this.settle(event.request.id, FAILED);
      },
      observer: this.traces,
      discarded: () => {
        this.traces?.discarded();
        for (const { id } of this.waiting.values()) this.settle(id, INTERNAL);
        for (const id of this.operating.keys()) this.settle(id, FAILED);
      },
    });
  }

  /** For the metrics port. */
  get readings(): readonly Reading[] {
    const { membership, active } = this.machine;
    const members = membership.ring?.topology.members ?? [];
    return [
      ...this.figures.readings(),
      { name: 'circlet.request.active', value: active },
      {
        name: 'circlet.request.memory',
        value: this.machine.bytesHeld,
        attributes: { 'circlet.held': 'values' },
      },
      {
        name: 'circlet.request.memory',
        value: this.responses.bytes,
        attributes: { 'circlet.held': 'responses' },
      },
      ...members.flatMap(({ name }) => {
        const { reads, writes } = membership.node(name);
        return Object.entries({ read: reads, write: writes }).map(([call, { histogram }]) => ({
          name: 'circlet.replica.call.duration' as const,
          value: histogram,
          attributes: { 'circlet.node': name, 'circlet.call': call },
        }));
      }),
      ...trafficReadings(this.host.traffic.sent),
    ];
  }

  submit(request: Submission): Promise<ClientAnswer> {
    const isOwn = request.isOwn === true;
    if (!isOwn && this.requests.isFull) return Promise.resolve(this.refuse(request));
    const id = ++this.lastId;
    this.requests.active++;
    return new Promise((resolve) => {
      const begun = request.isExplained === true ? [] : undefined;
      this.waiting.set({ id, isOwn, begun, resolve });
      const within = this.traces && serving.getStore();
      const isSampled = within !== undefined && !isOwn;
      if (isSampled) this.traces?.follow(id, within);
      const isTraced = isSampled || begun !== undefined;
      this.deliver({ kind: 'request', request: { ...request, id, isTraced } as ClientRequest });
    });
  }

  list(request: Omit<ListRequest, 'id'>): Promise<ListAnswer | Untold> {
    const id = ++this.lastId;
    return this.operate<ListAnswer | Untold>({ kind: 'list', request: { ...request, id } });
  }

  change(change: Change, commits: TopologyDigest | undefined): Promise<ChangeAnswer> {
    const id = ++this.lastId;
    return this.operate<ChangeAnswer>({ kind: 'change', request: { id, change, commits } });
  }

  discardHints(request: Omit<LossRequest, 'id'>): Promise<LossAnswer> {
    const id = ++this.lastId;
    return this.operate<LossAnswer>({ kind: 'loss', request: { ...request, id } });
  }

  backUp(node: string): void {
    this.deliver({ kind: 'backup', node });
  }

  stop(): void {
    this.host.stop();
    this.traces?.discarded();
  }

  /** The machine would refuse it too, but only after all that is in its inbox. */
  private refuse({ kind }: Submission): ClientAnswer {
    const answer = { kind: 'failed' as const, failure: overloaded(kind === 'write' ? 'none' : undefined) };
    this.options.notice({ level: 'debug', event: 'request_refused_overloaded' });
    this.figures.answered(answer);
    return answer;
  }

  /** Apart from the request that brings it: turns and timers come of it that others share, and their log lines are not about this one. */
  private deliver(event: Parameters<typeof this.host.deliver>[0]): void {
    // Node copies a map to enter a context and another to leave it: what is not sampled is in none, and does neither.
    if (this.traces === undefined || serving.getStore() === undefined) this.host.deliver(event);
    else serving.run(undefined, () => this.host.deliver(event));
  }

  /** Each event has answers of its own kind. */
  private operate<A extends RareAnswer>(event: ListEvent | ChangeEvent | LossEvent): Promise<A> {
    return new Promise((resolve) => {
      this.operating.set(event.request.id, resolve as (answer: RareAnswer) => void);
      this.deliver(event);
    });
  }

  private settle(id: number, answer: Answer): void {
    if (answer.kind === 'step') {
      if (answer.step === 'begun') this.waiting.get(id)?.begun?.push(answer.account);
      this.traces?.told(id, answer);
      return;
    }
    if (isRare(answer)) {
      this.operating.get(id)?.(answer);
      this.operating.delete(id);
      return;
    }
    const waiting = this.waiting.get(id);
    if (waiting !== undefined) this.requests.active--;
    this.waiting.delete(id);
    this.traces?.answered(id);
    if (waiting?.isOwn !== true) this.figures.answered(answer);
    const accounts = answer.accounts?.map((ended, i) => withPassedOver(ended, waiting?.begun?.[i]));
    waiting?.resolve(accounts === undefined ? answer : { ...answer, accounts });
  }
}

/** The machine broke on the request itself, before it sent anything, or with others under way. */
const INTERNAL_UNSENT: ClientAnswer = { kind: 'failed', failure: { code: 'internal', outcome: 'none' } };
const INTERNAL: ClientAnswer = { kind: 'failed', failure: { code: 'internal', outcome: 'unknown' } };
const FAILED: Untold = { kind: 'untold', why: 'internal' };

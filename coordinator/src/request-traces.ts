import { carried } from '@circlet/otel/tracing.ts';
import type { Onlooker } from '@circlet/shared/host/onlooker.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import {
  type Context,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer,
} from '@opentelemetry/api';
import { type Account, type Asked, inWord, type Settled, type Step } from './core/account.ts';
import { TRACED_LATE_MS } from './core/operations.ts';

/**
 * Makes spans of the steps that the machine tells of a request:
 *
 *     PUT /v1/kv/{bucket}/{key}          of the HTTP server, in `http/server-spans.ts`
 *       write                            until all copies and hints are placed; an event marks when the client could be answered
 *         lead storage-1                 one for each question, in the frame of which its span travels on
 *         merge storage-2
 *     read repair                        a trace of its own, linked to the read that found what was missing
 */
export class RequestTraces implements Onlooker<unknown, unknown> {
  readonly isInterested = false;
  private readonly tracer: Tracer;
  private readonly requests = new Map<number, Traced>();
  /** Spans of questions that are about to be sent, by message. */
  private readonly leaving = new Map<number, Span>();
  /** Of questions without an answer when their request was over: it may come yet, and tells who is slow from who is gone. */
  private readonly late = new Map<number, Span>();

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  follow(request: number, parent: Context): void {
    this.requests.set(request, { parent, operations: new Map(), isAnswered: false });
  }

  /** The client has its answer; what is still under way is told on. */
  answered(request: number): void {
    const traced = this.requests.get(request);
    if (traced === undefined) return;
    traced.isAnswered = true;
    this.forgetIfOver(request, traced);
  }

  told(request: number, step: Step): void {
    if (step.step === 'heard' && heard(this.late, step.asked, true)) return;
    const traced = this.requests.get(request);
    if (traced === undefined) return;
    if (step.step === 'begun') {
      traced.operations.set(step.operation, this.begun(traced.parent, step.account));
      return;
    }
    const operation = traced.operations.get(step.operation);
    if (operation === undefined) return;
    switch (step.step) {
      case 'asked':
        this.asked(operation, step.asked);
        break;
      case 'heard':
        heard(operation.calls, step.asked, operation.isMet);
        break;
      case 'settled':
        operation.isMet = true;
        settle(operation.span, step.as);
        break;
      case 'restarted':
        operation.span.addEvent('topology changed', { 'circlet.epoch': step.epoch });
        break;
      case 'over':
        this.waitFor(operation.calls);
        end(operation);
        traced.operations.delete(step.operation);
        this.forgetIfOver(request, traced);
        break;
    }
  }

  /** The machine was discarded: nothing more is told of anything. */
  discarded(): void {
    for (const { operations } of this.requests.values())
      for (const operation of operations.values()) end(operation);
    endUnanswered(this.late);
    this.requests.clear();
    this.leaving.clear();
  }

  private waitFor(calls: Map<number, Span>): void {
    if (calls.size === 0) return;
    const waiting = [...calls];
    calls.clear();
    for (const [id, span] of waiting) this.late.set(id, span);
    setTimeout(() => {
      const silent = waiting.filter(([id]) => this.late.delete(id));
      endUnanswered(new Map(silent));
    }, TRACED_LATE_MS).unref();
  }

  before(message: Message): MessageOf<'traced'> | undefined {
    if (this.leaving.size === 0 || !('id' in message)) return undefined;
    const span = this.leaving.get(message.id);
    if (span === undefined) return undefined;
    this.leaving.delete(message.id);
    return { kind: 'traced', ...carried(span.spanContext()) };
  }

  /** Storage pods trace nothing that they send to coordinators. */
  traced(): void {}

  turned(): void {}

  private begun(parent: Context, account: Account): Operation {
    const span = this.tracer.startSpan(account.does, {}, parent);
    describeQuorum(span, account);
    return {
      span,
      account,
      context: trace.setSpan(parent, span),
      calls: new Map(),
      attempts: new Map(),
      isMet: false,
      repair: undefined,
    };
  }

  private asked(operation: Operation, asked: Asked): void {
    const { question, node, id } = asked;
    const isRepair = operation.account.does === 'read' && question.kind === 'merge';
    const parent = isRepair ? this.repairOf(operation) : operation.context;
    const attempt = (operation.attempts.get(node) ?? 0) + 1;
    operation.attempts.set(node, attempt);
    const span = this.tracer.startSpan(`${question.kind} ${node}`, { kind: SpanKind.CLIENT }, parent);
    describeCall(span, operation, asked, attempt);
    operation.calls.set(id, span);
    if (span.isRecording()) this.leaving.set(id, span);
  }

  private repairOf(operation: Operation): Context {
    operation.repair ??= this.tracer.startSpan(
      'read repair',
      { root: true, links: [{ context: operation.span.spanContext() }] },
      ROOT_CONTEXT,
    );
    return trace.setSpan(ROOT_CONTEXT, operation.repair);
  }

  private forgetIfOver(request: number, { isAnswered, operations }: Traced): void {
    if (isAnswered && operations.size === 0) this.requests.delete(request);
  }
}

/** A request of a client whose trace is sampled. */
interface Traced {
  readonly parent: Context;
  readonly operations: Map<number, Operation>;
  isAnswered: boolean;
}

interface Operation {
  readonly span: Span;
  readonly account: Account;
  readonly context: Context;
  /** Without an answer yet, by message. */
  readonly calls: Map<number, Span>;
  /** By node. */
  readonly attempts: Map<string, number>;
  /** The client was answered, or could have been. */
  isMet: boolean;
  repair: Span | undefined;
}

function settle(span: Span, as: Settled): void {
  if (as === 'met') span.addEvent('quorum met');
  else if (as === 'gaveWay') span.addEvent('answered with fewer');
  else {
    span.setAttribute('circlet.outcome', as);
    // Others are about what its client wanted, and enough replicas said so.
    if (UNMET.has(as)) span.setStatus({ code: SpanStatusCode.ERROR, message: 'quorum not met' });
  }
}

const UNMET = new Set<Settled>(['quorum_unavailable', 'timeout', 'stale_replicas', 'overloaded', 'internal']);

/** Whether the question was among these. */
function heard(calls: Map<number, Span>, { id, outcome }: Asked, isLate: boolean): boolean {
  const span = calls.get(id);
  if (span === undefined || outcome === undefined) return false;
  calls.delete(id);
  span.setAttribute('circlet.outcome', inWord(outcome));
  if (isLate) span.setAttribute('circlet.late', true);
  if (typeof outcome === 'string') span.setStatus({ code: SpanStatusCode.ERROR, message: outcome });
  span.end();
  return true;
}

function end({ span, calls, repair }: Operation): void {
  endUnanswered(calls);
  repair?.end();
  span.end();
}

function endUnanswered(calls: Map<number, Span>): void {
  for (const span of calls.values()) {
    span.setAttribute('circlet.outcome', 'none');
    span.setStatus({ code: SpanStatusCode.ERROR, message: 'no answer' });
    span.end();
  }
  calls.clear();
}

function describeQuorum(span: Span, { does, epoch, vnode, replicas, quorum, nodes }: Account): void {
  span.setAttributes({
    'circlet.epoch': epoch,
    'circlet.vnode': vnode,
    'circlet.quorum.n': replicas,
    'circlet.quorum.sloppy': quorum.sloppy,
    'circlet.preference_list': nodes.filter(({ role }) => role !== 'fallback').map(({ node }) => node),
  });
  if (does === 'read') span.setAttributes({ 'circlet.quorum.r': quorum.r, 'circlet.quorum.pr': quorum.pr });
  else span.setAttributes({ 'circlet.quorum.w': quorum.w, 'circlet.quorum.pw': quorum.pw });
  const skipped = nodes
    .filter((node) => node.skipped !== undefined)
    .map(({ node, skipped: why }) => `${node} ${why}`);
  if (skipped.length > 0) span.setAttribute('circlet.skipped', skipped);
}

function describeCall(span: Span, { account, isMet }: Operation, asked: Asked, attempt: number): void {
  const { node, question, deadlineMs, sentMs } = asked;
  const role = account.nodes.find((each) => each.node === node)?.role ?? 'fallback';
  const isHint = (question.kind === 'lead' || question.kind === 'merge') && question.owedSlots !== 0;
  span.setAttributes({
    'rpc.system.name': 'circlet',
    'rpc.method': question.kind,
    'circlet.node': node,
    'circlet.replica.role': role,
    'circlet.attempt': attempt,
    'circlet.deadline': Math.round(deadlineMs - sentMs) / 1000,
  });
  if (question.kind === 'read') span.setAttribute('circlet.wanted', question.want);
  if (isHint) span.setAttribute('circlet.hint', true);
  if (isMet) span.setAttribute('circlet.late', true);
}

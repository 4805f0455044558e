import { randomFillSync } from 'node:crypto';
import type { Attributes, SpanKind } from '@opentelemetry/api';

/** Names a sampled span, in hex. */
export interface SpanRef {
  readonly traceId: string;
  readonly spanId: string;
}

/** Where a span begins: below another, which may be of another process, or at the top of a trace. */
export interface Parent {
  readonly traceId: string;
  readonly spanId?: string | undefined;
  readonly isRemote?: true;
}

/** What a pod notes of a span: plain data, of which the SDK makes one in its own thread. Times are of `performance.now()`. */
export interface Span extends SpanRef {
  readonly parentId: string | undefined;
  readonly isParentRemote: true | undefined;
  readonly name: string;
  readonly kind: SpanKind;
  /** Those that are undefined are left out. */
  readonly attributes: Attributes;
  readonly beganMs: number;
  endedMs: number;
  events: SpanEvent[] | undefined;
  links: readonly SpanRef[] | undefined;
  /** It has failed, and why. */
  error: string | undefined;
}

interface SpanEvent {
  readonly name: string;
  readonly atMs: number;
  readonly attributes: Attributes | undefined;
}

/** Nobody sees it before it is given to `Tracer.end`. */
export function begin(
  name: string,
  kind: SpanKind,
  parent: Parent,
  attributes: Attributes,
  beganMs = performance.now(),
): Span {
  return {
    traceId: parent.traceId,
    spanId: randomId(8),
    parentId: parent.spanId,
    isParentRemote: parent.isRemote,
    name,
    kind,
    attributes,
    beganMs,
    endedMs: beganMs,
    events: undefined,
    links: undefined,
    error: undefined,
  };
}

/** A trace of its own for work that sampled requests have caused. No sampler is asked: it would leave one in a hundred of one in a hundred. */
export function beginLinked(
  name: string,
  kind: SpanKind,
  causes: readonly SpanRef[],
  attributes: Attributes,
): Span {
  const span = begin(name, kind, { traceId: newTraceId() }, attributes);
  span.links = causes.map(refOf);
  return span;
}

/** Joined, since one string that V8 has in two pieces takes all of `JSON.stringify` off its fast path. */
export const nameOf = (operation: string, target: string) => [operation, target].join(' ');

export function addEvent(span: Span, name: string, attributes?: Attributes): void {
  (span.events ??= []).push({ name, atMs: performance.now(), attributes });
}

export const refOf = ({ traceId, spanId }: SpanRef): SpanRef => ({ traceId, spanId });

/** As our frames carry it: ids as strings of bytes. */
export function carried({ traceId, spanId }: SpanRef): SpanRef {
  return { traceId: bytesOf(traceId), spanId: bytesOf(spanId) };
}

/** What a frame has carried, as the parent of what is begun here. */
export function remoteParent({ traceId, spanId }: SpanRef): Parent {
  return { traceId: hexOf(traceId), spanId: hexOf(spanId), isRemote: true };
}

/** As long as the id of a trace. */
const SCRATCH = Buffer.alloc(16);
const bytesOf = (hex: string) => SCRATCH.toString('latin1', 0, SCRATCH.write(hex, 'hex'));
const hexOf = (bytes: string) => SCRATCH.toString('hex', 0, SCRATCH.write(bytes, 'latin1'));

export const newTraceId = () => randomId(16);

/** For many ids at once: a draw costs as much as a hundred of them. */
const DRAWN = Buffer.alloc(4_096);
let unused = 0;

function randomId(bytes: number): string {
  if (unused < bytes) unused = randomFillSync(DRAWN).length;
  unused -= bytes;
  return DRAWN.toString('hex', unused, unused + bytes);
}

import {
  type Attributes,
  type Context,
  type Link,
  type SpanContext,
  type SpanKind,
  trace,
  TraceFlags,
} from '@opentelemetry/api';
import { type Sampler, SamplingDecision, type SamplingResult } from '@opentelemetry/sdk-trace';

/**
 * What OTEL_TRACES_SAMPLER and OTEL_TRACES_SAMPLER_ARG name (OpenTelemetry, "General SDK configuration"), and all work that a sampled request
 * has caused, though it has a trace of its own: hints that are delivered hours later, repairs. By a ratio alone, one in a hundred would be
 * seen of one in a hundred.
 *
 * The SDK's samplers know no links, and read each id twice, digit by digit: 2 µs for each request, sampled or not.
 */
export class LinkSampler implements Sampler {
  /** If not, the ratio is 1. */
  readonly isUnderstood: boolean;
  private readonly isParentBased: boolean;
  private readonly ratio: number;

  constructor({ OTEL_TRACES_SAMPLER: name = '', OTEL_TRACES_SAMPLER_ARG: argument }: NodeJS.ProcessEnv) {
    const named = name.trim().toLowerCase() || 'parentbased_always_on';
    const [, parentBased, root] = /^(parentbased_)?(always_on|always_off|traceidratio)$/.exec(named) ?? [];
    const ratio = root === 'traceidratio' ? Number(argument || 1) : Number(root !== 'always_off');
    this.isParentBased = root === undefined || parentBased !== undefined;
    this.isUnderstood = root !== undefined && ratio >= 0 && ratio <= 1;
    this.ratio = this.isUnderstood ? ratio : 1;
  }

  /** `isParentSampled`: undefined for a new trace. */
  takes(traceId: string, isParentSampled: boolean | undefined): boolean {
    if (this.isParentBased && isParentSampled !== undefined) return isParentSampled;
    // 28 bits of the last seven bytes, which are the random ones (Trace Context, level 2). All pods decide alike.
    return Number.parseInt(traceId.slice(18, 25), 16) >= (1 - this.ratio) * 2 ** 28;
  }

  shouldSample(
    context: Context,
    traceId: string,
    _name: string,
    _kind: SpanKind,
    _attributes: Attributes,
    links: Link[],
  ): SamplingResult {
    const parent = trace.getSpanContext(context);
    const isCaused = parent === undefined && links.some((link) => isSampled(link.context));
    const isTaken = isCaused || this.takes(traceId, parent && isSampled(parent));
    return { decision: isTaken ? SamplingDecision.RECORD_AND_SAMPLED : SamplingDecision.NOT_RECORD };
  }

  toString(): string {
    return `LinkSampler{${this.ratio}}`;
  }
}

const isSampled = ({ traceFlags }: SpanContext) => (traceFlags & TraceFlags.SAMPLED) !== 0;

import {
  type Attributes,
  type Context,
  type Link,
  type SpanKind,
  trace,
  TraceFlags,
} from '@opentelemetry/api';
import {
  AlwaysOffSampler,
  AlwaysOnSampler,
  ParentBasedSampler,
  type Sampler,
  SamplingDecision,
  type SamplingResult,
  TraceIdRatioBasedSampler,
} from '@opentelemetry/sdk-trace';

/**
 * Work that a sampled request has caused is sampled too, though it has a trace of its own: hints that are delivered hours later,
 * repairs. By a ratio alone, one in a hundred would be seen of one in a hundred.
 */
export class LinkSampler implements Sampler {
  private readonly others: Sampler;

  constructor(others: Sampler) {
    this.others = others;
  }

  shouldSample(
    context: Context,
    traceId: string,
    name: string,
    kind: SpanKind,
    attributes: Attributes,
    links: Link[],
  ): SamplingResult {
    const isRoot = trace.getSpanContext(context) === undefined;
    return isRoot && links.some(isSampled)
      ? { decision: SamplingDecision.RECORD_AND_SAMPLED }
      : this.others.shouldSample(context, traceId, name, kind, attributes, links);
  }

  toString(): string {
    return `LinkSampler{${this.others.toString()}}`;
  }
}

const isSampled = ({ context }: Link) => (context.traceFlags & TraceFlags.SAMPLED) !== 0;

/**
 * What OTEL_TRACES_SAMPLER and OTEL_TRACES_SAMPLER_ARG name (OpenTelemetry, "General SDK configuration"). The SDK reads them only when it
 * is given no sampler.
 */
export function samplerOf(env: NodeJS.ProcessEnv): Sampler {
  const given = Number(env['OTEL_TRACES_SAMPLER_ARG'] || 1);
  const ratio = given >= 0 && given <= 1 ? given : 1;
  switch (env['OTEL_TRACES_SAMPLER']) {
    case 'always_on':
      return new AlwaysOnSampler();
    case 'always_off':
      return new AlwaysOffSampler();
    case 'traceidratio':
      return new TraceIdRatioBasedSampler(ratio);
    case 'parentbased_always_off':
      return new ParentBasedSampler({ root: new AlwaysOffSampler() });
    case 'parentbased_traceidratio':
      return new ParentBasedSampler({ root: new TraceIdRatioBasedSampler(ratio) });
    default:
      return new ParentBasedSampler({ root: new AlwaysOnSampler() });
  }
}

/**
 * What OTEL_TRACES_SAMPLER and OTEL_TRACES_SAMPLER_ARG name (OpenTelemetry, "General SDK configuration"). A request has to know at once,
 * and the SDK with its own samplers is in another thread.
 */
export class Sampler {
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
}

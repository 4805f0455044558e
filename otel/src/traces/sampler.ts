import type { Logger } from 'pino';

/**
 * Implements OTEL_TRACES_SAMPLER and OTEL_TRACES_SAMPLER_ARG (OpenTelemetry, "General SDK configuration").
 * The SDK's own samplers cannot be used: a request needs the decision at once, and the SDK runs in another
 * thread.
 */
export class Sampler {
  /** Whether the variables are valid. If not, the ratio is 1. */
  readonly isValid: boolean;
  private readonly isParentBased: boolean;
  private readonly ratio: number;

  constructor({ OTEL_TRACES_SAMPLER: name = '', OTEL_TRACES_SAMPLER_ARG: argument }: NodeJS.ProcessEnv) {
    const named = name.trim().toLowerCase() || 'parentbased_always_on';
    const [, parentBased, root] = /^(parentbased_)?(always_on|always_off|traceidratio)$/.exec(named) ?? [];
    const ratio = root === 'traceidratio' ? Number(argument || 1) : Number(root !== 'always_off');
    this.isParentBased = root === undefined || parentBased !== undefined;
    this.isValid = root !== undefined && ratio >= 0 && ratio <= 1;
    this.ratio = this.isValid ? ratio : 1;
  }

  warnIfInvalid(logger: Pick<Logger, 'warn'>): void {
    const todo =
      'everything is traced; for one in a hundred: OTEL_TRACES_SAMPLER=parentbased_traceidratio OTEL_TRACES_SAMPLER_ARG=0.01';
    if (!this.isValid) logger.warn({ todo }, 'sampler_not_understood');
  }

  /** Decides whether to sample a request. `isParentSampled` is undefined for a new trace. */
  shouldSample(traceId: string, isParentSampled: boolean | undefined): boolean {
    if (this.isParentBased && isParentSampled !== undefined) return isParentSampled;
    // Use 28 bits of the last seven bytes, which are the random ones (Trace Context, level 2). Every pod
    // reaches the same decision.
    return Number.parseInt(traceId.slice(18, 25), 16) >= (1 - this.ratio) * 2 ** 28;
  }
}

import type { HrTime } from '@opentelemetry/api';

/** Milliseconds since 1970 as OpenTelemetry has them: seconds and nanoseconds. */
export const hrTime = (ms: number): HrTime => [Math.floor(ms / 1000), Math.floor((ms % 1000) * 1e6)];

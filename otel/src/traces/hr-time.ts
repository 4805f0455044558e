import type { HrTime } from '@opentelemetry/api';

/** Converts Unix milliseconds to OpenTelemetry's pair of seconds and nanoseconds. */
export const hrTime = (ms: number): HrTime => [Math.floor(ms / 1000), Math.floor((ms % 1000) * 1e6)];

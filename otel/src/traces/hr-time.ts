import type { HrTime } from '@opentelemetry/api';

/**
 * Converts Unix milliseconds to OpenTelemetry's pair of seconds and nanoseconds, in whole microseconds. The
 * Zipkin exporter passes fractions of a microsecond on, and Jaeger refuses such spans.
 */
export const hrTime = (ms: number): HrTime => [Math.floor(ms / 1000), Math.floor((ms % 1000) * 1000) * 1000];

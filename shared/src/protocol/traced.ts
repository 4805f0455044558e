import { id, struct } from '../codec/schema.ts';

/**
 * Precedes a traced message in a frame and names its span (W3C Trace Context; both ids as bytes). Hosts add
 * and remove it. Machines never see it, so no behaviour can depend on it.
 */
export const traced = struct({
  traceId: id(16),
  spanId: id(8),
});

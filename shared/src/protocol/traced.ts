import { id, type Infer, struct } from '../codec/schema.ts';

/**
 * Travels before a message that somebody traces, and with no other: which span (W3C Trace Context) the next one in the frame belongs to.
 * Hosts send it and take it out again; machines never see it, so nothing can depend on it. Both as bytes.
 */
export const traced = struct({
  traceId: id(16),
  spanId: id(8),
});

export type Traced = Infer<typeof traced>;

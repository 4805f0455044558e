import { type Infer, bytes, struct } from '../codec/schema.ts';
import { presence } from '../ring/founding.ts';
import { FRAME_BYTES_MAX } from './limits.ts';

/**
 * How pods come to one topology. Who meets a frame of a later epoch asks its sender for the document before it acts;
 * pods with empty stores call for signatures until epoch 1 exists.
 */
export const topologyRequest = struct({});
/** The answer to either question by a pod that has a topology. */
export const topologyResponse = struct({ document: bytes(FRAME_BYTES_MAX) });
/** "I am here, with this disk, and have signed that; who else?" Answered alike, or with a topology. */
export const foundingRequest = struct({ presence });
export const foundingResponse = struct({ presence });

export type TopologyTold = Infer<typeof topologyResponse>;
export type FoundingCall = Infer<typeof foundingRequest>;
export type FoundingAnswer = Infer<typeof foundingResponse>;

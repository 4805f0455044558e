import { bytes, struct } from '../../codec/schema.ts';
import { presence } from '../../ring/founding.ts';
import { FRAME_BYTES_MAX } from '../limits.ts';

/**
 * Messages by which all processes agree on the topology. A process that receives a frame from a later epoch
 * requests the topology from its sender before it acts. Nodes with empty stores exchange founding signatures
 * until epoch 1 exists.
 */
export const topologyRequest = struct({});
/** The response to a topology or founding request, from a node that has a topology. */
export const topologyResponse = struct({ document: bytes(FRAME_BYTES_MAX) });
/** Announces the sender's disk and signature. The receiver responds with its own, or with a topology. */
export const foundingRequest = struct({ presence });
export const foundingResponse = struct({ presence });

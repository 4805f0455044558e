import { ascii, bytes, type Infer, list, optional, struct, u32, varint } from '../../codec/schema.ts';
import { withTail } from '../tail.ts';

export const EVENTS_MAX = 200;
export const EVENT_TEXT_MAX = 240;
export const REPORT_BYTES_MAX = 512 * 1024;

/** All fields are text, so that a process keeps and shows the events that a later release adds. */
const clusterEvent = struct({
  /** By the wall clock of the process that recorded it. */
  atMs: varint,
  /** The events of one topic and process tell one story, such as `node_down` and `node_up`. */
  topic: ascii(64, /^[ -~]*$/),
  /** The node or coordinator that it is about, or empty for the whole cluster. */
  process: ascii(63, /^[ -~]*$/),
  kind: ascii(32, /^[a-z_]+$/),
  text: ascii(EVENT_TEXT_MAX, /^[ -~]*$/),
});
export type ClusterEvent = Infer<typeof clusterEvent>;

export const clusterEvents = list(clusterEvent, EVENTS_MAX);

/** A coordinator and a node merge their events. Each sends its own only if the other's digest differs. */
export const eventsRequest = struct({ id: varint, digest: u32, events: clusterEvents });
export const eventsResponse = withTail(
  struct({ id: varint, digest: u32, events: clusterEvents, freeBytes: optional(varint) }),
  // Text, so that a coordinator shows an engine that a later release adds.
  { engine: { tag: 192, schema: ascii(32, /^[ -~]*$/) } },
);
export type EventExchange = Omit<Infer<typeof eventsRequest>, 'id'>;

/** Requests a node's part of a bug report. The response is JSON in UTF-8. */
export const reportRequest = struct({ id: varint });
export const reportResponse = struct({ id: varint, json: bytes(REPORT_BYTES_MAX) });

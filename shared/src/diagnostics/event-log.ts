import { Writer } from '../codec/bytes.ts';
import { crc32 } from '../hash/crc32.ts';
import type { LogEvent } from '../host/machine.ts';
import {
  type ClusterEvent,
  clusterEvents,
  EVENT_TEXT_MAX,
  EVENTS_MAX,
} from '../protocol/operator-node/diagnostics.ts';

/** A node that flaps, or repeats an alarm, replaces only its own events. */
const PER_STORY_MAX = 6;
/** Within this time, the same event again is another coordinator's record of it. */
const SAME_MS = 60_000;
/** An event that lies further in the future was dated by a wrong clock. */
const AHEAD_MAX_MS = 60_000;

type Story = Pick<ClusterEvent, 'topic' | 'process'>;

export const storyOf = ({ topic, process }: Story): string => `${topic} ${process}`;

/**
 * The cluster's recent events. Every process has a copy, and coordinators merge theirs with those of the nodes.
 * That needs no quorum, so it works during the outages that the events describe.
 */
export class EventLog {
  /** Oldest first. */
  events: readonly ClusterEvent[] = [];
  digest = 0;
  /** Receives the encoded events after each change. */
  onChange: ((encoded: Uint8Array) => void) | undefined;

  last({ topic, process }: Story, nowMs: number): ClusterEvent | undefined {
    const story = this.events.filter((event) => event.topic === topic && event.process === process);
    return misdatedFirst(story, nowMs).at(-1);
  }

  record(event: ClusterEvent): void {
    const fitted = { ...event, text: event.text.slice(0, EVENT_TEXT_MAX) };
    if (!repeats(fitted, this.last(event, event.atMs))) this.merge([fitted], event.atMs);
  }

  /** Records a log entry if it is an alarm. Its fields stay out, because an error's text can quote a URL. */
  recordAlarm(process: string, { level, event }: LogEvent, atMs: number): void {
    if (level !== 'alarm') return;
    this.record({
      atMs,
      topic: event,
      process,
      kind: 'alarm',
      text: `${process} raised the alarm ${event}.`,
    });
  }

  merge(others: readonly ClusterEvent[], nowMs: number): void {
    if (others.length === 0) return;
    const stories = Map.groupBy([...this.events, ...others].toSorted(byTime), storyOf);
    const latest = [...stories.values()].flatMap((story) => latestOf(story, nowMs));
    this.events = withinLimit(misdatedFirst(latest.toSorted(byTime), nowMs));
    const writer = new Writer();
    clusterEvents.write(writer, this.events);
    const encoded = writer.finish();
    const before = this.digest;
    this.digest = crc32(encoded);
    if (this.digest !== before) this.onChange?.(encoded);
  }
}

/** Ties are broken, so that equal logs have equal digests. */
function byTime(a: ClusterEvent, b: ClusterEvent): number {
  return a.atMs - b.atMs || Number(a.text > b.text) - Number(a.text < b.text);
}

/**
 * Counts events from the future as the oldest, or they would displace all others until their time comes. They stay
 * while there is room, because the wrong clock may be this process's.
 */
function misdatedFirst(events: readonly ClusterEvent[], nowMs: number): ClusterEvent[] {
  const rank = ({ atMs }: ClusterEvent): number => Number(atMs <= nowMs + AHEAD_MAX_MS);
  return events.toSorted((a, b) => rank(a) - rank(b));
}

function repeats(event: ClusterEvent, previous: ClusterEvent | undefined): boolean {
  // Only the node records its starts, so two of them are a restart.
  const withinMs = event.kind === 'node_started' ? 0 : SAME_MS;
  return event.text === previous?.text && Math.abs(event.atMs - previous.atMs) <= withinMs;
}

function latestOf(story: readonly ClusterEvent[], nowMs: number): ClusterEvent[] {
  const kept: ClusterEvent[] = [];
  for (const event of story) if (!repeats(event, kept.at(-1))) kept.push(event);
  return misdatedFirst(kept, nowMs).slice(-PER_STORY_MAX);
}

/** Drops the oldest events of the commonest topics, so that the rollout of a large cluster displaces no alarm. */
function withinLimit(events: readonly ClusterEvent[]): ClusterEvent[] {
  const topics = [...Map.groupBy(events, ({ topic }) => topic)]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([, own]) => own);
  for (let count = events.length; count > EVENTS_MAX; count--)
    topics.reduce((most, each) => (each.length > most.length ? each : most)).shift();
  return topics.flat().toSorted(byTime);
}

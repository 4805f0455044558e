import type { LogEvent } from '../host/machine.ts';
import type { ClusterEvent } from '../protocol/operator-node/diagnostics.ts';
import { type EventLog, storyOf } from './event-log.ts';

/** A present state that is normal for a moment, and raises an alarm if it lasts. */
export interface Cause {
  /** Causes with different subjects are timed apart, so that servers which restart in turn raise no alarm. */
  readonly subject?: string;
  readonly afterSeconds: number;
  /** A sentence for operators. Every process stores it, so it must be ASCII and quote no error. */
  readonly text: string;
  /** For the log only. */
  readonly fields?: LogEvent['fields'];
}

/** By the name of each alarm, a function that returns its present causes. It is called once a tick. */
export type Checks = Readonly<Record<string, (wallMs: number) => readonly Cause[]>>;

export const ALARM_TICK_MS = 1_000;
/** The kind of the event that a process repeats every minute while its alarm lasts. */
export const ALARM_LASTS = 'alarm_lasts';
/** An alarm that has not been repeated for this long has ended with its process. */
const FORGOTTEN_MS = 150_000;
const TOPIC_PREFIX = 'lasting ';

/**
 * A process's lasting alarms: those that end when their cause does. They travel as cluster events.
 * Time is counted in ticks, so a process that was frozen does not count its pause.
 */
export class Alarms {
  /** By name, whether the alarm is raised. */
  readonly states: Map<string, boolean>;
  private readonly process: string;
  private readonly events: EventLog;
  private readonly log: (entry: LogEvent) => void;
  private readonly checks: Checks;
  /** By name and subject, for how long each cause has held. */
  private readonly seconds = new Map<string, Map<string | undefined, number>>();

  constructor(process: string, events: EventLog, log: (entry: LogEvent) => void, checks: Checks) {
    this.process = process;
    this.events = events;
    this.log = log;
    this.checks = checks;
    this.states = new Map(Object.keys(checks).map((name) => [name, false]));
  }

  tick(wallMs: number): void {
    for (const [name, check] of Object.entries(this.checks)) {
      const causes = this.thatHaveLasted(name, check(wallMs));
      const text = causes.map((cause) => cause.text).join(' ');
      const [first] = causes;
      const wasRaised = this.states.get(name) === true;
      this.states.set(name, first !== undefined);
      if (first !== undefined && !wasRaised)
        this.log({ level: 'alarm', event: name, fields: { reason: text, ...first.fields } });
      if (first === undefined && wasRaised)
        this.log({ level: 'info', event: 'alarm_ended', fields: { alarm: name } });
      this.publish(name, text, wallMs);
    }
  }

  private thatHaveLasted(name: string, causes: readonly Cause[]): readonly Cause[] {
    const before = this.seconds.get(name);
    const now = new Map(causes.map(({ subject }) => [subject, (before?.get(subject) ?? 0) + 1]));
    this.seconds.set(name, now);
    return causes.filter(({ subject, afterSeconds }) => (now.get(subject) ?? 0) > afterSeconds);
  }

  /** Compares with the events, and not with `states`, so that it also ends an alarm from before a restart. */
  private publish(name: string, text: string, atMs: number): void {
    const { events, process } = this;
    const story = { topic: TOPIC_PREFIX + name, process };
    // The log keeps one repetition a minute.
    if (text !== '') events.record({ ...story, atMs, kind: ALARM_LASTS, text });
    else if (isLasting(events.last(story, atMs), atMs))
      events.record({ ...story, atMs, kind: 'alarm_ended', text: `${process} ended the alarm ${name}.` });
  }
}

function isLasting(event: ClusterEvent | undefined, nowMs: number): event is ClusterEvent {
  return event?.kind === ALARM_LASTS && Math.abs(nowMs - event.atMs) < FORGOTTEN_MS;
}

export interface LastingAlarm {
  readonly name: string;
  readonly text: string;
  readonly processes: string[];
}

/** Returns the alarms that last in the whole cluster. Processes that say the same share an entry. */
export function lastingAlarms(log: EventLog, nowMs: number): LastingAlarm[] {
  const candidates = log.events.filter((event) => isLasting(event, nowMs));
  const stories = new Map(candidates.map((event) => [storyOf(event), event]));
  const alarms = new Map<string, LastingAlarm>();
  for (const story of [...stories.values()].toSorted((a, b) => (storyOf(a) < storyOf(b) ? -1 : 1))) {
    const last = log.last(story, nowMs);
    if (!isLasting(last, nowMs)) continue;
    const { topic, text, process } = last;
    const alarm = alarms.get(topic + text) ?? { name: topic.slice(TOPIC_PREFIX.length), text, processes: [] };
    alarm.processes.push(process);
    alarms.set(topic + text, alarm);
  }
  return [...alarms.values()];
}

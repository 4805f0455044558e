import type { LogEvent } from '@circlet/shared/host/machine.ts';

export type LogFields = Readonly<Record<string, string | number | undefined>>;
type Log = (event: LogEvent) => void;

/** Logs the first of equal events at once, and then their sum once per interval. The fields `count` add up to all events. */
export class LogTally {
  private readonly log: Log;
  private readonly event: string;
  private readonly intervalMs: number;
  private readonly groups = new Map<
    string,
    { readonly fields: LogFields; latest: LogFields; count: number }
  >();
  private timer: NodeJS.Timeout | undefined;

  constructor(log: Log, event: string, intervalMs: number) {
    this.log = log;
    this.event = event;
    this.intervalMs = intervalMs;
  }

  /** The number of different events that are being summed. */
  get size(): number {
    return this.groups.size;
  }

  has(fields: LogFields): boolean {
    return this.groups.has(JSON.stringify(fields));
  }

  sizeWhere(name: string, value: string | undefined): number {
    let size = 0;
    for (const { fields } of this.groups.values()) if (fields[name] === value) size++;
    return size;
  }

  /** Events are equal if their `fields` are. A sum has the `latest` of its last event. */
  add(fields: LogFields, latest: LogFields, count: number): void {
    const id = JSON.stringify(fields);
    const group = this.groups.get(id);
    if (group === undefined) {
      this.groups.set(id, { fields, latest, count: 0 });
      this.log(infoEvent(this.event, { ...fields, count, ...latest }));
    } else {
      group.count += count;
      group.latest = latest;
    }
    this.timer ??= setInterval(() => this.flush(), this.intervalMs).unref();
  }

  flush(): void {
    for (const [id, group] of this.groups) {
      const { fields, count, latest } = group;
      if (count === 0) this.groups.delete(id);
      else this.log(infoEvent(this.event, { ...fields, count, ...latest }));
      group.count = 0;
    }
    if (this.groups.size > 0) return;
    clearInterval(this.timer);
    this.timer = undefined;
  }
}

export function infoEvent(event: string, given: LogFields): LogEvent {
  const fields: Record<string, string | number> = {};
  for (const [name, value] of Object.entries(given)) if (value !== undefined) fields[name] = value;
  return { level: 'info', event, fields };
}

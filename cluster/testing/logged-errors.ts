import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs';
import { logChannel, type LoggedError, type LogNotice } from '../src/log-channel.ts';

const allowed = new Set<string>();

/** Lets clusters log these events as errors until the test file ends. Any other error in a log fails the test. */
export function allowLoggedErrors(...events: readonly string[]): void {
  for (const event of events) allowed.add(event);
}

/** Collects the errors of all clusters that this process starts, embedded or as processes. */
export class LoggedErrors {
  readonly #errors: LoggedError[] = [];
  /** By inode, because a pod that restarts appends to the same file. */
  readonly #files = new Map<number, LogFile>();

  readonly #onNotice = (message: unknown): void => {
    const notice = message as LogNotice;
    if (!('logFile' in notice)) return void this.#errors.push(notice);
    const file = new LogFile(notice.pod, notice.logFile);
    if (this.#files.has(file.inode)) file.close();
    else this.#files.set(file.inode, file);
  };

  constructor() {
    logChannel.subscribe(this.#onNotice);
  }

  /** Throws if an error was logged since the last check, unless it is allowed. */
  check(): void {
    const errors = [
      ...this.#errors.splice(0),
      ...[...this.#files.values()].flatMap((file) => file.newErrors()),
    ];
    const unexpected = errors.filter(({ event }) => !allowed.has(event));
    if (unexpected.length === 0) return;
    const lines = unexpected.map(
      ({ pod, event, fields }) => `${pod} ${event} ${JSON.stringify(fields ?? {})}`,
    );
    const advice = 'A cluster logged errors. If the test provokes them, name them with allowLoggedErrors().';
    throw new Error([advice, ...new Set(lines)].join('\n'));
  }

  close(): void {
    logChannel.unsubscribe(this.#onNotice);
    for (const file of this.#files.values()) file.close();
    allowed.clear();
  }
}

/** The file stays open, so it can still be read after the test has removed its cluster's folder. */
class LogFile {
  readonly inode: number;
  readonly #pod: string;
  readonly #descriptor: number;
  #unfinishedLine = '';

  constructor(pod: string, path: string) {
    this.#pod = pod;
    this.#descriptor = openSync(path, 'r');
    this.inode = fstatSync(this.#descriptor).ino;
  }

  newErrors(): LoggedError[] {
    // With a descriptor, this reads on from where it last ended.
    const lines = (this.#unfinishedLine + readFileSync(this.#descriptor, 'utf8')).split('\n');
    this.#unfinishedLine = lines.pop() ?? '';
    return lines
      .filter((line) => /^\{"level":"(error|fatal)"/.test(line))
      .map((line) => {
        const { msg, level: _level, time: _time, ...fields } = JSON.parse(line) as Record<string, unknown>;
        return { pod: this.#pod, event: String(msg), fields };
      });
  }

  close(): void {
    closeSync(this.#descriptor);
  }
}

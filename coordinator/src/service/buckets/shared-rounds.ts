/**
 * Runs one round of requests at a time. Callers that arrive meanwhile share the next round, so that each sees the writes
 * that preceded its call.
 */
export class SharedRounds<T> {
  private readonly run: () => Promise<T>;
  private running: Promise<unknown> = Promise.resolve();
  private next: Promise<T> | undefined;

  constructor(run: () => Promise<T>) {
    this.run = run;
  }

  join(): Promise<T> {
    const begin = (): Promise<T> => {
      this.next = undefined;
      return this.run();
    };
    return (this.next ??= this.running = this.running.then(begin, begin));
  }
}

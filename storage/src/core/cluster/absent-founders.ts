import { log, type Cycle } from '../effects.ts';

/** A node without a topology requests one from all others five times a second. */
const SILENT_MS = 3_000;

/** Names the founders for which a node without a topology waits, whether or not it is a founder itself. */
export class AbsentFounders {
  private readonly lastHeardMs: Map<string, number | undefined>;
  private firstCheckMs: number | undefined;
  private reported = '';

  constructor(self: string, founders: readonly string[]) {
    this.lastHeardMs = new Map(founders.filter((name) => name !== self).map((name) => [name, undefined]));
  }

  onTopologyRequest(cycle: Cycle, from: string): void {
    if (this.lastHeardMs.has(from)) this.lastHeardMs.set(from, cycle.now.monoMs);
  }

  /** Logs the silent founders whenever they change. */
  check(cycle: Cycle): void {
    const { monoMs } = cycle.now;
    const beganMs = (this.firstCheckMs ??= monoMs);
    const absent = [...this.lastHeardMs]
      .flatMap(([name, heardMs]) => (monoMs - (heardMs ?? beganMs) >= SILENT_MS ? name : []))
      .join(',');
    if (absent !== '' && absent !== this.reported)
      cycle.effects.push(log('warn', 'waiting_for_founders', { absent }));
    this.reported = absent;
  }
}

import { send, type Step } from '../effects.ts';

/** Longer than a stall of the bus takes to be noticed, and than the pause between two echoes. */
const KNOWN_MS = 10_000;

/** The coordinators that use this pod, known by their echoes. */
export class Coordinators {
  /** By name; the one that was heard longest ago is first. */
  private readonly heardMs = new Map<string, number>();

  heard(name: string, nowMs: number): void {
    this.heardMs.delete(name);
    this.heardMs.set(name, nowMs);
    for (const [oldest, ms] of this.heardMs) {
      if (nowMs - ms < KNOWN_MS) break;
      this.heardMs.delete(oldest);
    }
  }

  tellRerouted({ effects }: Step): void {
    for (const name of this.heardMs.keys())
      effects.push(send({ role: 'coordinator', name }, { kind: 'rerouted' }));
  }
}

import type { NodeView } from './node-view.ts';

/**
 * Tells a node that hangs from a cluster that is slow, in two ticks of the coordinator (rule 14):
 *
 *    a node owes a reply and is unusually quiet --heartbeats to all--> a majority responds, but not that node: it hangs
 */
export class HangDetector {
  private suspects: readonly NodeView[] = [];
  private probedMs = 0;

  /** Judges the suspects of the last tick. Returns true if there are new ones, so that all members need a heartbeat. */
  tick(members: readonly NodeView[], quiet: ReadonlySet<string>, nowMs: number): boolean {
    const responsive = members.filter(({ heardMs }) => heardMs > this.probedMs);
    if (2 * responsive.length > members.length)
      for (const view of this.suspects) view.isHung = !responsive.includes(view);
    this.suspects = members.filter(({ name, isHung }) => quiet.has(name) && !isHung);
    this.probedMs = nowMs;
    return this.suspects.length > 0;
  }
}

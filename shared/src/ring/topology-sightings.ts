import { type Topology, type TopologyDigest, votersOf } from './topology.ts';

interface Act {
  readonly incarnation: string;
  readonly topology: TopologyDigest;
  atMs: number;
}

/**
 * On which topology each storage pod was last heard to act. Of two clusters that bear one name, the one that lives has a
 * majority of its own members, and more of them than the other: what is left of one that was wiped is outnumbered, whatever
 * its epoch.
 */
export class TopologySightings {
  private readonly acts = new Map<string, Act>();

  heard(name: string, incarnation: string, topology: TopologyDigest, nowMs: number): void {
    const before = this.acts.get(name);
    if (before?.topology === topology) before.atMs = nowMs;
    else this.acts.set(name, { incarnation, topology, atMs: nowMs });
  }

  /** The incarnation on which it acts, if that topology is known since then. */
  incarnationOf(name: string, topology: TopologyDigest, sinceMs: number): string | undefined {
    const act = this.acts.get(name);
    return act?.topology === topology && act.atMs >= sinceMs ? act.incarnation : undefined;
  }

  /** Whether a majority of its members acts on a topology, or on another one of its incarnation, by who was heard since then. */
  isAlive(topology: Topology, sinceMs: number): boolean {
    return 2 * this.count(topology, sinceMs) > votersOf(topology).length;
  }

  /** Whether a cluster gives way to another one. */
  isOutnumbered(ours: Topology, by: Topology, sinceMs: number): boolean {
    return this.isAlive(by, sinceMs) && this.count(by, sinceMs) > this.count(ours, sinceMs);
  }

  private count(topology: Topology, sinceMs: number): number {
    return votersOf(topology).filter(({ name }) => {
      const act = this.acts.get(name);
      return act?.incarnation === topology.generation && act.atMs >= sinceMs;
    }).length;
  }
}

import { type Topology, type TopologyDigest, votersOf } from './topology.ts';

interface Sighting {
  readonly generation: string;
  readonly topology: TopologyDigest;
  atMs: number;
}

/**
 * Records the topology that each storage node was last seen using. Of two clusters with the same name, the
 * live one is the one that has a majority of its own members, and more of them than the other. The remnant of
 * a wiped cluster is thus outnumbered, whatever its epoch.
 */
export class TopologySightings {
  private readonly sightings = new Map<string, Sighting>();

  record(name: string, generation: string, topology: TopologyDigest, nowMs: number): void {
    const before = this.sightings.get(name);
    if (before?.topology === topology) before.atMs = nowMs;
    else this.sightings.set(name, { generation, topology, atMs: nowMs });
  }

  /** Returns the node's cluster generation, if it has been seen using this topology since `sinceMs`. */
  generationOf(name: string, topology: TopologyDigest, sinceMs: number): string | undefined {
    const sighting = this.sightings.get(name);
    return sighting?.topology === topology && sighting.atMs >= sinceMs ? sighting.generation : undefined;
  }

  /** Returns whether a majority of the topology's voters has been seen in its generation since `sinceMs`. */
  isAlive(topology: Topology, sinceMs: number): boolean {
    return 2 * this.count(topology, sinceMs) > votersOf(topology).length;
  }

  /** Returns whether our cluster must yield to another one. */
  isOutnumbered(ours: Topology, other: Topology, sinceMs: number): boolean {
    return this.isAlive(other, sinceMs) && this.count(other, sinceMs) > this.count(ours, sinceMs);
  }

  private count(topology: Topology, sinceMs: number): number {
    return votersOf(topology).filter(({ name }) => {
      const sighting = this.sightings.get(name);
      return sighting?.generation === topology.generation && sighting.atMs >= sinceMs;
    }).length;
  }
}

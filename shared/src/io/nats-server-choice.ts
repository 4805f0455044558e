/** The members that answer through one server. */
export type Side = ReadonlySet<string>;

/** What a process has seen of the servers. */
export interface Survey<Server> {
  /** Undefined while the process does not know them. */
  readonly members: readonly string[] | undefined;
  /**
   * The process's own side, before and after it looked at the others. A node that starts or stops in between is in
   * one of the two, so it makes no other server look better.
   */
  readonly before: Side;
  readonly after: Side;
  readonly others: ReadonlyMap<Server, Side>;
}

/** How long the winner of a tie waits for the other side. A process that can move does so well within this time. */
const TIE_WAIT_MS = 2_000;

export function isMajority(side: Side, members: readonly string[] | undefined): boolean {
  return members === undefined ? side.size > 0 : 2 * side.size > members.length;
}

/**
 * Decides which server a process should use when NATS is split.
 *
 * A process that reaches a majority stays. All others rank the sides alike, by size and then by their first name, and
 * join the best. That side stays where it is and only grows, so processes that move at once neither swap places nor
 * chase each other. Nodes that are really down are missing from every side, and nobody moves.
 */
export class ServerChoice {
  private readonly self: string | undefined;
  private tie: { readonly side: string; readonly sinceMs: number } | undefined;

  /** `self` is the name of a storage node, and undefined for a coordinator. */
  constructor(self: string | undefined) {
    this.self = self;
  }

  /** Returns the server to move to, or undefined to stay. */
  choose<Server>({ members, before, after, others }: Survey<Server>, nowMs: number): Server | undefined {
    const here = new Set([...before, ...after]);
    const { tie } = this;
    this.reset();
    const [best] = [...others].toSorted(([, a], [, b]) => compareSides(a, b));
    if (best === undefined || isMajority(here, members)) return undefined;
    const [server, side] = best;
    if (side.size > here.size) return server;
    if (side.size < here.size || side.size === 0 || [...side].some((name) => here.has(name)))
      return undefined;
    if (compareSides(side, here) < 0) return server;
    if (this.self === undefined || !here.has(this.self)) return undefined;
    // The other side should come here. Nodes that know only one server never will.
    const key = [...side].toSorted().join();
    this.tie = tie?.side === key ? tie : { side: key, sinceMs: nowMs };
    return nowMs - this.tie.sinceMs >= TIE_WAIT_MS ? server : undefined;
  }

  /** Forgets a tie, when the process has reached a majority. */
  reset(): void {
    this.tie = undefined;
  }
}

/** Returns the servers that are cut off from the process's own, and the members that answer only through those. */
export function splitOf<Server>({ before, after, others }: Survey<Server>): {
  readonly servers: readonly Server[];
  readonly stranded: readonly string[];
} {
  const steady = [...before].filter((name) => after.has(name));
  const strangersOf = (side: Side) => [...side].filter((name) => !before.has(name) && !after.has(name));
  const cut = [...others].filter(
    ([, side]) =>
      strangersOf(side).length > 0 || (steady.length > 0 && !steady.some((name) => side.has(name))),
  );
  return {
    servers: cut.map(([server]) => server),
    stranded: [...new Set(cut.flatMap(([, side]) => strangersOf(side)))].toSorted(),
  };
}

/** Sorts the better side first. */
function compareSides(a: Side, b: Side): number {
  const [firstOfA = '', firstOfB = ''] = [a, b].map((side) => [...side].toSorted()[0]);
  return b.size - a.size || Number(firstOfA > firstOfB) - Number(firstOfA < firstOfB);
}

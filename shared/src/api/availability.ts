/** Words what is unavailable, for `circlet status`, the console and the events. */

type Shares = Readonly<Record<'write' | 'read' | 'quorumRead' | 'atomic', number>>;

/** Never rounds to none or to all. */
export function formatPercent(share: number): string {
  if (share > 0 && share < 0.01) return '<1%';
  return `${share < 1 ? Math.min(99, Math.round(100 * share)) : 100}%`;
}

/** Returns a sentence for each kind of request that fails, the gravest first. */
export function consequencesOf({ write, read, quorumRead, atomic }: Shares): string[] {
  const all = [
    [write, 'of keys cannot be written.'],
    [read, 'of keys cannot be read.'],
    [atomic, 'of atomic keys and locks cannot be changed.'],
    [
      quorumRead === read ? 0 : quorumRead,
      'of keys lack a read quorum: a read may be stale, and fails if the key is absent or atomic.',
    ],
  ] as const;
  return all.flatMap(([share, what]) => (share > 0 ? `${formatPercent(share)} ${what}` : []));
}

/** Returns a sentence such as "Caused by storage-1 (down), storage-2 (disk full).", unless no node is a cause. */
export function causeOf(
  nodes: readonly { readonly name: string; readonly obstacle?: string | undefined }[],
): string[] {
  const causes = nodes.flatMap(({ name, obstacle }) =>
    obstacle ? `${name} (${obstacle.replaceAll('_', ' ')})` : [],
  );
  return causes.length === 0 ? [] : [`Caused by ${causes.join(', ')}.`];
}

export const BUS_RECOVERING =
  'NATS was unreachable within the last minute, and nodes that look down may still be reconnecting.';

interface BusState {
  readonly outage?: { readonly reason: string; readonly detail: string } | undefined;
  readonly busSplit?: { readonly nodes: number } | undefined;
  readonly busRecovering?: true | undefined;
}

/** Returns a sentence if NATS is why nodes look down. It goes before anything that is said of those nodes. */
export function busCauseOf({ outage, busSplit, busRecovering }: BusState): string | undefined {
  if (outage?.reason.startsWith('bus_') === true) return outage.detail;
  if ((busSplit?.nodes ?? 0) > 0)
    return 'NATS is split, and nodes that look down are running on its other side.';
  return busRecovering && BUS_RECOVERING;
}

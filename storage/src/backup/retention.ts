import {
  clusterBackupsIn,
  isComplete,
  isRestorable,
  type ListedBackup,
  type UnreadableBackup,
} from './catalog.ts';

/**
 * Returns the backups that a node may delete, given those of its generation. Each node decides for its own parts, from a
 * listing that may be out of date, so it keeps every part that another node may be counting on.
 */
export function outdatedBackups(
  node: string,
  keep: number,
  ofGeneration: readonly ListedBackup[],
  unreadable: readonly UnreadableBackup[],
): readonly ListedBackup[] {
  const own = ofGeneration.filter((backup) => backup.node === node);
  const all = clusterBackupsIn(ofGeneration);
  const complete = all.filter(isComplete);
  const mayBeComplete = all.filter(
    ({ name, missing }) =>
      name > (complete.at(-keep)?.name ?? '') &&
      unreadable.some((each) => missing.includes(each.node) && each.stamp >= name),
  );
  const restorable = all.filter(isRestorable);
  const newest = [...restorable.slice(-1), ...restorable.filter(({ isTorn }) => !isTorn).slice(-1)];
  const keptWhole = [...complete.slice(-keep), ...newest, ...mayBeComplete];
  const newerParts = own.filter(
    ({ manifest }) => (manifest.partOf?.name ?? '') > (complete.at(-1)?.name ?? ''),
  );
  // A node runs one backup at a time, so only the last one of the same nodes can still be running on any of them.
  const mayBeRunning = lastOfEach(newerParts, ({ manifest }) => String(manifest.partOf?.absent));
  const kept = new Set([
    ...own.slice(-keep),
    ...keptWhole.flatMap(({ parts }) => parts),
    ...mayBeRunning,
    // If a disk had the only copies of some keys, backups of its empty replacement must not displace them.
    ...lastOfEach(own, ({ manifest }) => manifest.disk).slice(-keep - 1),
  ]);
  return own.filter((backup) => !kept.has(backup));
}

function lastOfEach<T>(items: readonly T[], keyOf: (item: T) => string): readonly T[] {
  return [...new Map(items.map((item) => [keyOf(item), item])).values()];
}

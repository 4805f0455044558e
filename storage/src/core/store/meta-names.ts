/** The records that a node keeps beside its tables. A salvage looks each one up, because a scan fails at any damaged block. */
export const META_NAMES = [
  'called',
  'disk',
  'disk_marks',
  'epoch_vote',
  'folded',
  'last-reap',
  'majority_loss',
  'merge_foreign',
  'only_to_rejoin',
  'origin',
  'restored_replicas',
  'row_count',
  'signature',
  'sorted',
  'stamps',
  'topology',
  'transactions',
  'trees',
  'unattended',
  'usage',
] as const;

export type MetaName = (typeof META_NAMES)[number];

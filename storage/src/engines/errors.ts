/** The store cannot be used as it is; the message says what to do. */
export class StoreUnusable extends Error {
  override name = 'StoreUnusable';
}

/** The store is corrupt, and the node cannot go on with it. The next start rescues it, or sets it aside. */
export class StoreDamaged extends StoreUnusable {
  override name = 'StoreDamaged';
}

/** The error of a commit that must not be acknowledged, because the store's files are no longer at their paths. */
export class StoreMissing extends Error {
  override name = 'StoreMissing';
}

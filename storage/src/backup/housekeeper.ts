import type { LogEvent } from '@circlet/shared/host/machine.ts';
import {
  Catalog,
  type ClusterBackup,
  isRestorable,
  type ListedBackup,
  type Listing,
  worthListing,
} from './catalog.ts';
import { OwnFolders } from './own-folders.ts';
import type { Repository } from './repository/repository.ts';
import { outdatedBackups } from './retention.ts';

export interface HousekeeperOptions {
  readonly repository: Repository;
  readonly node: string;
  readonly generation: string;
  /** The number of complete backups to keep. */
  readonly keep: number;
  readonly log: (entry: LogEvent) => void;
}

/** What the location holds of this node's generation. */
export interface OwnBackups {
  /** Oldest first. */
  readonly ofCluster: readonly ClusterBackup[];
  readonly lastOfNode: ListedBackup | undefined;
  /** The location has no other backups, apart from empty ones. */
  readonly areAll: boolean;
}

/** The pause between listings starts short after a backup, whose other parts are about to finish, and doubles. */
const PAUSE_MS = { min: 1_000, max: 10 * 60_000 };

/**
 * Keeps a member's view of its generation's backups current, and deletes what the member no longer needs. It runs
 * beside backups, and whatever fails here is only a warning.
 */
export class Housekeeper {
  readonly folders: OwnFolders;
  /** Undefined until the first listing has succeeded or failed. */
  own: OwnBackups | undefined;
  private readonly options: HousekeeperOptions;
  private catalog: Catalog;
  private isBusy = false;
  private pauseMs = PAUSE_MS.min;
  private dueMs = 0;
  /** A restart with a wrong `keep` deletes nothing before the next backup. */
  private hasBackedUp = false;
  /** The newest cluster backup at the last cleanup. Undefined if a cleanup is due regardless. */
  private cleanedFor: string | undefined;

  constructor(options: HousekeeperOptions) {
    this.options = options;
    this.catalog = new Catalog(options.repository);
    this.folders = new OwnFolders(options.repository, options.node, options.generation);
  }

  tick(): void {
    if (this.isBusy || performance.now() < this.dueMs) return;
    this.isBusy = true;
    this.dueMs = performance.now() + this.pauseMs;
    this.pauseMs = Math.min(2 * this.pauseMs, PAUSE_MS.max);
    void this.run()
      .catch((error: unknown) => {
        this.own ??= { ofCluster: [], lastOfNode: undefined, areAll: false };
        this.cleanedFor = undefined;
        this.warn('backup_cleanup_failed', [error]);
      })
      .finally(() => (this.isBusy = false));
  }

  onBackupEnded(isWritten: boolean): void {
    this.hasBackedUp ||= isWritten;
    [this.cleanedFor, this.dueMs, this.pauseMs] = [undefined, 0, PAUSE_MS.min];
    this.tick();
  }

  async list(): Promise<OwnBackups> {
    const listing = await this.catalog.list();
    const backups = this.ofGeneration(listing);
    const lastOfNode = backups.findLast(({ node }) => node === this.options.node);
    const isOwnOrEmpty = (each: ListedBackup): boolean => backups.includes(each) || each.manifest.rows === 0;
    const areAll = listing.backups.every(isOwnOrEmpty) && listing.unreadable.length === 0;
    return (this.own = { ofCluster: worthListing(backups), lastOfNode, areAll });
  }

  private async run(): Promise<void> {
    const { repository, node, keep, log } = this.options;
    const newest = (await this.list()).ofCluster.findLast(isRestorable)?.name ?? '';
    if (newest === this.cleanedFor) return;
    this.cleanedFor = newest;
    // A backup that has become unreadable since it was last read must not count as one of those that are kept.
    const catalog = new Catalog(repository);
    const listing = await catalog.list();
    this.catalog = catalog;
    const ofGeneration = this.ofGeneration(listing);
    const foreign = listing.backups.length - ofGeneration.length;
    if (foreign > 0) log({ level: 'warn', event: 'foreign_backups', fields: { count: foreign } });
    this.warn(
      'backup_unreadable',
      listing.unreadable.map(({ error }) => error),
    );
    const outdated = this.hasBackedUp ? outdatedBackups(node, keep, ofGeneration, listing.unreadable) : [];
    this.warn('backup_cleanup_failed', await this.folders.cleanUp(listing, outdated));
  }

  private ofGeneration({ backups }: Listing): readonly ListedBackup[] {
    return backups.filter(({ generation }) => generation === this.options.generation);
  }

  private warn(event: string, errors: readonly unknown[]): void {
    if (errors.length === 0) return;
    this.options.log({
      level: 'warn',
      event,
      fields: { count: errors.length, reason: messageOf(errors[0]) },
    });
  }
}

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { EmbeddedReplica } from './embedded-replica.ts';

/** Creates a stopped replica, which calls `drained` when it has left the cluster. */
export type NewReplica = (name: string, drained?: () => void) => EmbeddedReplica;

/** The storage nodes of an embedded cluster: those that it starts with, and an extra one that can come and go. */
export class EmbeddedReplicas {
  readonly extraName: string;
  private readonly regular: readonly EmbeddedReplica[];
  private readonly create: NewReplica;
  private readonly extraDir: string | undefined;
  private extra: EmbeddedReplica | undefined;

  constructor(names: readonly string[], create: NewReplica, dataDir: string | undefined) {
    this.regular = names.map((name) => create(name));
    this.create = create;
    this.extraName = `storage-${names.length}`;
    this.extraDir = dataDir && join(dataDir, this.extraName);
  }

  get all(): readonly EmbeddedReplica[] {
    return this.extra === undefined ? this.regular : [...this.regular, this.extra];
  }

  /**
   * Whether an earlier run added the extra replica and did not finish removing it. If it is a member whose
   * directory was deleted, it starts empty and is refilled.
   */
  get hadExtra(): boolean {
    const hasData = this.extraDir !== undefined && existsSync(this.extraDir);
    return hasData || this.regular.some((replica) => replica.knowsMember(this.extraName));
  }

  find(name: string): EmbeddedReplica | undefined {
    return this.all.find((replica) => replica.name === name);
  }

  startExtra(): void {
    // The pod reports its drain from within a commit group, where it cannot close its store.
    const extra = this.extra ?? this.create(this.extraName, () => setImmediate(() => this.discardExtra()));
    extra.start();
    this.extra = extra;
  }

  /** The members have all its data, and it could only join again with an empty disk. */
  private discardExtra(): void {
    this.extra?.stop();
    this.extra = undefined;
    if (this.extraDir !== undefined) rmSync(this.extraDir, { recursive: true, force: true });
  }
}

import { type BackupState, NO_BACKUPS } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import type { SliceSize } from '../src/core/background/job.ts';
import type { BackupGroup, Backups } from '../src/core/backup/backups.ts';
import { BackupHold } from '../src/core/backup/hold.ts';
import { hasReapedSince, piecesOf, type Suspect } from '../src/core/backup/pieces.ts';
import type { CutState } from '../src/core/backup/snapshot.ts';
import type { Store } from '../src/core/store/store.ts';

export interface MadeBackup {
  readonly epoch: number;
  readonly group: BackupGroup | undefined;
  readonly cut: CutState | undefined;
  readonly pieces: readonly Uint8Array[];
}

/** A node's backups, which advance only when the test says so. */
export class SteppedBackups implements Backups {
  state: BackupState = { ...NO_BACKUPS, status: 'none' };
  corruptRows = 0;
  schedule: Backups['schedule'] = 'later';
  last: Backups['last'];
  /** The topology of the last tick. */
  topology: Topology | undefined;
  nextStampMs = 0;
  readonly hold = new BackupHold();
  hasEarlierData: boolean | undefined = false;
  readonly made: MadeBackup[] = [];
  slice: SliceSize = { rows: 256, bytes: 256 * 1024 };
  lastPiece: Uint8Array | undefined;
  /** Copies the next piece of the running backup, if there is one. */
  step: () => void = () => undefined;
  private readonly store: Store;
  private readonly suspects: Suspect[] = [];

  constructor(store: Store) {
    this.store = store;
  }

  tick(topology: Topology): void {
    this.topology = topology;
  }

  begin({ epoch }: Topology, group?: BackupGroup): void {
    const { snapshot } = this.hold;
    const [reader, pieces] = [piecesOf(this.store, () => this.slice, snapshot), [] as Uint8Array[]];
    this.state = { ...this.state, status: 'running' };
    this.schedule = 'later';
    this.corruptRows = 0;
    this.step = () => {
      const { value: piece } = reader.next();
      this.lastPiece = piece?.encoded;
      if (piece !== undefined) {
        this.hold.onCopied(piece.scanning);
        this.corruptRows += piece.damaged;
        this.suspects.push(...piece.suspects);
        pieces.push(piece.encoded);
        return;
      }
      const isPart = this.hold.keepsRows && !hasReapedSince(this.store, epoch);
      this.made.push({ epoch, pieces, group: isPart ? group : undefined, cut: snapshot?.state });
      this.hold.end();
      this.state = { ...this.state, status: 'done' };
      this.step = () => undefined;
    };
  }

  takeSuspects(): readonly Suspect[] {
    return this.suspects.splice(0);
  }

  finish(): void {
    while (this.state.status === 'running') this.step();
  }

  list(): void {
    throw new Error('only the host lists backups');
  }
}

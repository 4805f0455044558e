/** Takes back changes to memory when the transaction that they belong to rolls back. */
export class UndoLog {
  private readonly undos: (() => void)[] = [];

  add(undo: () => void): void {
    this.undos.push(undo);
  }

  keep(): void {
    this.undos.length = 0;
  }

  undo(): void {
    for (const undo of this.undos.toReversed()) undo();
    this.keep();
  }
}

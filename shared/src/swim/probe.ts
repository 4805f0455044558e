/**
 * One probe cycle (SWIM 3.1):
 *
 *   ping target --(no ack in probeTimeout, or "no responders")--> ask helpers --(period over)--> failed
 *        \______________ ack ______________/\___________ ack, or one helper reached it __________/--> answered
 *
 * A late direct ack still counts. The cycle is over when the machine drops the object.
 */
export class Probe {
  readonly target: string;
  /** Ties acks, helpers' reports and the timeout to this cycle. */
  readonly seq: number;
  private helpers: readonly string[] | undefined;
  private wasHelped = false;

  constructor(target: string, seq: number) {
    this.target = target;
    this.seq = seq;
  }

  get isIndirect(): boolean {
    return this.helpers !== undefined;
  }

  setHelpers(names: readonly string[]): void {
    this.helpers = names;
  }

  /** Records a helper's report. Returns false unless `from` was asked to help in this cycle. */
  acceptReport(from: string, seq: number): boolean {
    if (seq !== this.seq || !this.helpers?.includes(from)) return false;
    this.wasHelped = true;
    return true;
  }

  /**
   * Whether no helper responded in this cycle, which suggests that this node is the faulty one. One report,
   * even of failure, rules that out. (Lifeguard counts every missed nack; helpers that died too would then
   * slow detection just when many fail.)
   */
  get isUnheard(): boolean {
    return !this.wasHelped;
  }
}

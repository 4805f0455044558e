/**
 * How long a node that has left the bus is expected back. When its NATS server dies, it connects to another within
 * some milliseconds, but until then it looks like a node that has crashed.
 */
export const RECONNECT_MS = 1_500;

/** Tracks the nodes that have just left the bus, and those that have returned without a restart. */
export class Reconnections {
  /** Numbers the returns. A time would not do, because all events of a commit group have the same. */
  count = 0;
  private readonly absent = new Map<
    string,
    { readonly sinceMs: number; readonly boot: string | undefined }
  >();
  /** The number of each node's last return. */
  private readonly returns = new Map<string, number>();

  /** The nodes that left the bus together with this process. They are expected for as long as it is away. */
  private readonly cutOff = new Set<string>();

  /** Records that this process has lost the bus, and with it a node that was usable. */
  onCutOff(name: string, boot: string | undefined, nowMs: number): void {
    this.onLeft(name, boot, nowMs);
    this.cutOff.add(name);
  }

  /** Records that this process is back. The nodes that it had lost get their time to reconnect from now on. */
  onReconnected(nowMs: number): void {
    for (const name of this.cutOff) this.onLeft(name, this.absent.get(name)?.boot, nowMs);
    this.cutOff.clear();
  }

  /** Records that a usable node has become unusable. It may have crashed, so an earlier return no longer counts. */
  onLeft(name: string, boot: string | undefined, nowMs: number): void {
    this.absent.set(name, { sinceMs: nowMs, boot });
    this.returns.delete(name);
  }

  /** A restart is no return: a request that made the node crash must not be sent to it again (rule 20). */
  onUsable(name: string, boot: string): void {
    const absence = this.absent.get(name);
    this.absent.delete(name);
    this.cutOff.delete(name);
    if (absence?.boot === boot) this.returns.set(name, ++this.count);
  }

  /** Records that frames to or from a node were lost in a change of server, perhaps with no sign of absence. */
  onRerouted(name: string): void {
    if (!this.absent.has(name)) this.returns.set(name, ++this.count);
  }

  isExpected(name: string, nowMs: number): boolean {
    return (
      this.cutOff.has(name) ||
      nowMs - (this.absent.get(name)?.sinceMs ?? Number.NEGATIVE_INFINITY) < RECONNECT_MS
    );
  }

  hasReturned(name: string, afterCount: number): boolean {
    return (this.returns.get(name) ?? 0) > afterCount;
  }

  forget(name: string): void {
    this.cutOff.delete(name);
    this.absent.delete(name);
    this.returns.delete(name);
  }
}

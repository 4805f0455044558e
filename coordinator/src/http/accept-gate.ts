/**
 * Lets a queue of new connections drain while the server is busy.
 *
 * Node accepts one connection in each iteration of its event loop, and serves all ready requests of the others in the same
 * iteration. With thousands of busy connections an iteration takes a tenth of a second, so ten connections a second get in, and
 * the rest wait in the kernel until the load is over. So while each iteration brings another connection, requests are held back:
 * iterations then take microseconds. Where connections arrive one at a time, that delays a request by one iteration.
 */
export class AcceptGate {
  /** Undefined while requests pass. */
  private held: (() => void)[] | undefined;
  private hasAccepted = false;

  accepted(): void {
    this.hasAccepted = true;
    if (this.held !== undefined) return;
    this.held = [];
    this.check(performance.now() + HOLD_MS_MAX);
  }

  pass(serve: () => void): void {
    if (this.held === undefined) serve();
    else this.held.push(serve);
  }

  private check(untilMs: number): void {
    setImmediate(() => {
      const isQueued = this.hasAccepted && performance.now() < untilMs;
      this.hasAccepted = false;
      if (isQueued) {
        this.check(untilMs);
        return;
      }
      const held = this.held ?? [];
      this.held = undefined;
      for (const serve of held) serve();
    });
  }
}

/** Connections that never stop arriving do not keep requests from being served. */
const HOLD_MS_MAX = 250;

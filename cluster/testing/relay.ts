import net from 'node:net';
import { listen } from './fault-proxy.ts';

/** Passes TCP connections on to a URL, as a Kubernetes Service does. */
export class Relay {
  url = '';
  /** On how many connections a client has sent something after `silence`. */
  deadUsed = 0;
  readonly #links = new Set<{ readonly outer: net.Socket; readonly inner: net.Socket }>();
  readonly #server: net.Server;

  private constructor(target: URL) {
    this.#server = net.createServer((outer) => {
      const inner = net.connect(Number(target.port), target.hostname);
      const link = { outer, inner };
      this.#links.add(link);
      outer.on('error', () => outer.destroy()).pipe(inner);
      inner.on('error', () => outer.destroy()).pipe(outer);
      outer.on('close', () => {
        this.#links.delete(link);
        inner.destroy();
      });
    });
  }

  static async start(target: string): Promise<Relay> {
    const relay = new Relay(new URL(target));
    relay.url = await listen(relay.#server);
    return relay;
  }

  /** The present connections stay open and carry nothing more, as if their machine had lost power. New ones work. */
  silence(): void {
    for (const { outer, inner } of this.#links) {
      outer.unpipe(inner);
      inner.unpipe(outer).destroy();
      outer.once('data', () => this.deadUsed++).resume();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { outer } of this.#links) outer.destroy();
    await this.#server[Symbol.asyncDispose]();
  }
}

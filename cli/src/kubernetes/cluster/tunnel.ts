import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import tls from 'node:tls';
import { EXIT } from '../../output/exit-codes.ts';
import { Failure } from '../../output/failure.ts';
import { sayWarning } from '../../output/terminal.ts';
import type { Kustomization } from '../kustomization.ts';
import type { SecretStore } from '../secret-store.ts';
import { isReady, podsOf } from './kubectl.ts';
import { PortForward, PORTS } from './port-forward.ts';

/** A coordinator that is deleted serves for 15 s more, and closes its connections meanwhile. */
const CHOICE_MS = 3_000;
const STOP_MS_MAX = 60_000;

/** Returns the pods to choose from. */
type Candidates = () => readonly string[] | Promise<readonly string[]>;

/**
 * Two local ports that lead to a coordinator's API and admin listener. A `kubectl port-forward` ends with its pod, so the
 * tunnel chooses again for new connections, and a command outlasts a rollout. It keeps no process alive.
 */
export class Tunnel {
  private readonly overlay: Kustomization;
  private readonly candidates: Candidates;
  private choosing: Promise<PortForward> | undefined;
  private forward: PortForward | undefined;
  private chosenMs = 0;
  private attempts = 0;
  private said = '';

  constructor(overlay: Kustomization, candidates: Candidates = () => bestCoordinators(overlay.namespace)) {
    this.overlay = overlay;
    this.candidates = candidates;
  }

  /** Listens, and returns the URLs. */
  async open(): Promise<{ readonly url: string; readonly admin: string }> {
    const [url = '', admin = ''] = await Promise.all(
      PORTS.map(async (_, at) => {
        const server = createServer({ noDelay: true }, (socket) => void this.serve(socket, at));
        await once(server.listen(0, '127.0.0.1').unref(), 'listening');
        return localUrl(this.overlay, (server.address() as AddressInfo).port);
      }),
    );
    return { url, admin };
  }

  /** Returns once a port-forward is open. kubectl can take longer for that than a client waits for its connection. */
  async reach(): Promise<PortForward> {
    const open = this.forward?.isClosed === false ? this.forward : undefined;
    if (open !== undefined && performance.now() < this.chosenMs + CHOICE_MS) return open;
    this.choosing ??= this.choose().finally(() => (this.choosing = undefined));
    if (open === undefined) return await this.choosing;
    this.choosing.catch((error: unknown) => this.warn(error));
    return open;
  }

  /** Ends all connections. The next one goes to another coordinator. */
  abandon(): void {
    this.forward?.[Symbol.dispose]();
  }

  private async serve(client: Socket, at: number): Promise<void> {
    // The command's own client reports a connection that fails.
    client.unref().on('error', () => client.destroy());
    try {
      const port = (await (await this.reach()).ports)[at] ?? 0;
      if (client.destroyed) return;
      const pod = connect({ host: '127.0.0.1', port, noDelay: true }).unref();
      pod.on('error', () => client.destroy());
      client.on('close', () => pod.destroy());
      client.pipe(pod).pipe(client);
    } catch (error) {
      this.warn(error);
      client.destroy();
    }
  }

  private warn(error: unknown): void {
    if (!(error instanceof Failure)) throw error;
    if (error.message !== this.said) sayWarning(error.message);
    this.said = error.message;
  }

  private async choose(): Promise<PortForward> {
    const open = this.forward;
    const pods = await this.candidates();
    this.chosenMs = performance.now();
    if (open?.isClosed === false && pods.includes(open.pod)) return open;
    const pod = pods[this.attempts++ % pods.length];
    const { namespace } = this.overlay;
    if (pod === undefined)
      throw new Failure(
        `no coordinator runs. Apply the overlay, or see "kubectl -n ${namespace} get pods".`,
        EXIT.unavailable,
      );
    const forward = new PortForward(namespace, pod);
    await forward.ports;
    // The earlier port-forward may still carry requests, and would not notice that its pod has gone.
    setTimeout(() => open?.[Symbol.dispose](), STOP_MS_MAX).unref();
    this.forward = forward;
    return forward;
  }
}

/** A coordinator that is not Ready can still say why. */
async function bestCoordinators(namespace: string): Promise<string[]> {
  const running = (await podsOf(namespace, 'coordinator')).filter(
    ({ status }) => status?.phase === 'Running',
  );
  const staying = running.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  const best = [staying.filter(isReady), staying, running].find((pods) => pods.length > 0) ?? [];
  return best.map(({ metadata }) => metadata.name);
}

export function localUrl(overlay: Kustomization, port: number): string {
  return `${overlay.hasComponent('https') ? 'https' : 'http'}://localhost:${port}`;
}

/** Makes this process trust the cluster's CA, and returns the admin token. */
export function signIn(store: SecretStore): string {
  if (store.has('ca.crt')) tls.setDefaultCACertificates([...tls.getCACertificates(), store.read('ca.crt')]);
  return store.read('token').trim();
}

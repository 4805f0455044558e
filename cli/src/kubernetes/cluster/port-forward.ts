import { type ChildProcess, spawn } from 'node:child_process';
import { Socket } from 'node:net';
import { EXIT } from '../../output/exit-codes.ts';
import { Failure } from '../../output/failure.ts';
import { inContext } from './kubectl.ts';

/** A coordinator's ports for the API and for the admin listener. */
export const PORTS = [8080, 8180];
/** A port-forward hangs if Kubernetes has not yet noticed that the pod's machine is dead. */
const OPEN_MS_MAX = 15_000;

/** A `kubectl port-forward` to one coordinator. It ends with this process, and does not keep it alive. */
export class PortForward implements Disposable {
  readonly pod: string;
  /** The local ports, in the order of {@link PORTS}. */
  readonly ports: Promise<number[]>;
  isClosed = false;
  private readonly child: ChildProcess;
  private readonly kill = (): void => void this.child.kill();

  constructor(namespace: string, pod: string) {
    const args = ['-n', namespace, 'port-forward', pod, ...PORTS.map((port) => `:${port}`)];
    const child = spawn('kubectl', inContext(args), { stdio: ['ignore', 'pipe', 'pipe'] });
    const { promise, resolve, reject } = Promise.withResolvers<number[]>();
    let [output, complaint] = ['', 'no response'];
    const fail = (): void => {
      this[Symbol.dispose]();
      reject(new Failure(`"kubectl ${args.join(' ')}" failed: ${complaint}.`, EXIT.unavailable));
    };
    const timer = setTimeout(fail, OPEN_MS_MAX);
    child.on('error', fail).on('close', fail).unref();
    for (const pipe of [child.stdout, child.stderr]) if (pipe instanceof Socket) pipe.unref();
    child.stderr.on('data', (chunk: Buffer) => (complaint = chunk.toString().trim()));
    child.stdout.on('data', (chunk: Buffer) => {
      // kubectl goes on to print a line for each connection.
      if (output.length < 1_000) output += chunk.toString();
      const ports = PORTS.flatMap((port) => localPortIn(output, port) ?? []);
      if (ports.length === PORTS.length) resolve(ports);
    });
    this.pod = pod;
    this.child = child;
    this.ports = promise.finally(() => clearTimeout(timer));
    process.on('exit', this.kill);
  }

  [Symbol.dispose](): void {
    this.isClosed = true;
    this.kill();
    process.off('exit', this.kill);
  }
}

/** kubectl reports the port only in a line such as "Forwarding from 127.0.0.1:40213 -> 8080". */
function localPortIn(output: string, port: number): number | undefined {
  const end = output.indexOf(` -> ${port}`);
  return end === -1 ? undefined : Number(output.slice(output.lastIndexOf(':', end) + 1, end));
}

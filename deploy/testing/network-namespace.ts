import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

/** A network that has only loopback, for root. */
export interface NetworkNamespace extends Disposable {
  /** The command that runs another one in it. */
  readonly enter: string;
}

export async function networkNamespace(): Promise<NetworkNamespace> {
  const holder = spawn('unshare', ['--net', 'sh', '-ec', 'ip link set lo up; echo; read _'], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const end = () => void holder.kill();
  holder.once('exit', atExit(end));
  await once(holder.stdout, 'readable');
  if (holder.stdout.read() === null) throw new Error('cannot create a network namespace');
  return { enter: `nsenter --net=/proc/${holder.pid}/ns/net`, [Symbol.dispose]: end };
}

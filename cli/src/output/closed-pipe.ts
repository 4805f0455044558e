import { spawn } from 'node:child_process';
import { fstatSync } from 'node:fs';

export interface PipeWatch extends Disposable {
  readonly signal: AbortSignal;
}

/**
 * Signals that the reader of stdout has gone, as `head -1` does after a line. Node learns that only from a write,
 * which may never come. GNU tail polls its output, so one that follows an empty file dies of SIGPIPE at that moment.
 */
export function watchForClosedPipe(): PipeWatch {
  const closed = new AbortController();
  const args = [`--pid=${process.pid}`, '--sleep-interval=0.25', '--follow', '/dev/null'];
  const tail = fstatSync(1).isFIFO()
    ? spawn('tail', args, { stdio: ['ignore', 'inherit', 'ignore'] })
    : undefined;
  tail?.on('exit', (_, signal) => signal === 'SIGPIPE' && closed.abort());
  // Without GNU tail, the next write notices the closed pipe.
  tail?.on('error', () => undefined);
  return { signal: closed.signal, [Symbol.dispose]: () => void tail?.kill() };
}

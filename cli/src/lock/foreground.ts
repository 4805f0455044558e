import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { EXIT } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';
import { say } from '../output/terminal.ts';
import { FORWARDED, LockedCommand, statusOf } from './locked-command.ts';
import { type FromKeeper, KEEPER, type ToKeeper } from './messages.ts';

const STDIN = new Set(['/dev/stdin', '/dev/fd/0', '/proc/self/fd/0']);

/** Starts a keeper, runs the command when the keeper has the lock, and returns the exit code. */
export async function runInForeground(
  name: string,
  words: readonly string[],
  tokenFile = '',
): Promise<number> {
  const mark = `_CIRCLET_LOCK_${randomBytes(16).toString('hex')}`;
  using command = new LockedCommand(words, mark);
  await command.prepare();
  const [, entry = '', ...args] = process.argv;
  const keeper = fork(entry, args, {
    env: { ...process.env, [KEEPER]: mark, FORCE_COLOR: undefined },
    // The token file can be one of the descriptors.
    stdio: [STDIN.has(tokenFile) ? 'inherit' : 'ignore', 'ignore', 'pipe', ...command.stdio.slice(3), 'ipc'],
    detached: true,
  });
  // The keeper writes plain text to a pipe. Only this process knows whether that must be escaped for a terminal.
  if (keeper.stderr) createInterface({ input: keeper.stderr }).on('line', say);
  // Sending fails only if the keeper has ended, which is handled below.
  const tell = (message: ToKeeper): void => void keeper.send(message, () => undefined);

  let running: Promise<void> | undefined;
  let status: number | undefined;
  let wasInterrupted = false;
  const run = async (token: string): Promise<void> => {
    status = await command.run(token, (identity) => tell({ type: 'started', identity }));
    tell({ type: 'ended', code: status });
  };
  keeper.on('message', (message: FromKeeper) => {
    if (status !== undefined) return;
    if (message.type === 'turn') tell({ type: 'awake' });
    else if (message.type === 'run') running = run(message.token);
    else void command.kill();
  });
  const onSignal = (signal: NodeJS.Signals): void => {
    wasInterrupted ||= signal === 'SIGINT';
    if (signal === 'SIGHUP' && command.ignoresHangup) return;
    if (running !== undefined && status === undefined) return command.forward(signal);
    if (signal === 'SIGWINCH') return;
    status ??= statusOf(signal);
    if (keeper.connected) keeper.disconnect();
  };
  for (const signal of FORWARDED) {
    const others = process.listeners(signal);
    process.on(signal, onSignal);
    for (const other of others) process.off(signal, other);
  }

  const [ofKeeper] = (await once(keeper, 'exit')) as [number | null];
  if (status === undefined && running !== undefined) {
    await command.kill();
    await running;
    throw new Failure(
      `lost the lock ${name}: the process that renewed it has ended. The command was killed.`,
      EXIT.lockLost,
    );
  }
  const code = ofKeeper === null || ofKeeper === EXIT.ok ? status : ofKeeper;
  if (code === undefined)
    throw new Failure(
      `the process that waited for ${name} was killed. The command was not run.`,
      EXIT.failure,
    );
  // A shell goes on with its script after Ctrl-C unless its child dies of the signal.
  if (wasInterrupted && code === EXIT.interrupted)
    process.once('exit', () => process.removeAllListeners('SIGINT').kill(process.pid, 'SIGINT'));
  return code;
}

import { connect, type LockHolder } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { watchForClosedPipe } from '../output/closed-pipe.ts';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explaining } from '../output/failure.ts';
import { printableJson } from '../output/human.ts';
import { forStdout, sayError, stdoutIsClosed, writeData } from '../output/terminal.ts';
import { checkedName } from '../support/name-checks.ts';
import { type GlobalOptions, URL_DEFAULT } from '../support/settings.ts';
import { credentialsFrom } from '../support/token-source.ts';

interface Options extends GlobalOptions {
  readonly watch?: true;
}

export function addHolder(program: Command): void {
  const command = program
    .command('holder')
    .summary('print who holds a lock')
    .description(
      "Print the fencing token and the value of a lock's holder, with a tab between. If there is none, exit with 3.",
    )
    .argument('<bucket>')
    .argument('<key>')
    .option('--watch', 'print a line for each change until interrupted, and "none" for no holder');
  command.action(async (bucket: string, key: string) => {
    const action = `read the lock ${checkedName(bucket, key)}`;
    process.exitCode = await explaining(action, printHolder(bucket, key, command.optsWithGlobals<Options>()));
  });
}

async function printHolder(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const { url = URL_DEFAULT, timeout: timeoutMs, watch, o } = options;
  const locks = connect({ url, timeoutMs, ...credentialsFrom(options), retry: false }).atomic(bucket);
  const print = (holder: LockHolder | undefined) =>
    writeData(`${o === 'json' ? jsonOf(bucket, key, holder) : textOf(holder)}\n`);
  if (watch) {
    using pipe = watchForClosedPipe();
    for await (const holder of locks.watchHolder(key, { signal: pipe.signal })) {
      await print(holder);
      if (stdoutIsClosed()) break;
    }
    return EXIT.ok;
  }
  const holder = await locks.holder(key);
  if (holder !== undefined || o === 'json') await print(holder);
  if (holder !== undefined) return EXIT.ok;
  sayError(`nobody holds the lock ${checkedName(bucket, key)}.`);
  return EXIT.notFound;
}

function textOf(holder: LockHolder | undefined): string {
  return holder === undefined ? 'none' : `${holder.token}\t${forStdout(holder.value)}`;
}

function jsonOf(bucket: string, key: string, holder: LockHolder | undefined): string {
  const fields = holder && { token: `${holder.token}`, value: holder.value };
  return printableJson(JSON.stringify({ bucket, key, held: holder !== undefined, ...fields }));
}

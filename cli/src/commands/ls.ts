import type { Command } from 'commander';
import type { ExitCode } from '../exit-codes.ts';
import { printable } from '../human.ts';
import { clientFrom } from '../settings.ts';
import { writeData, writeJson } from '../terminal.ts';
import { checkedBucket } from './names.ts';
import { addPagesOptions, eachPage, exitFor, type PagesOptions } from './pages.ts';

export function addLs(program: Command): void {
  const command = program
    .command('ls')
    .summary('list the keys of a bucket')
    .description('List the keys of a bucket in the order of their bytes, one on a line.')
    .argument('<bucket>');
  addPagesOptions(command);
  command.action(async (bucket: string) => {
    process.exitCode = await list(checkedBucket(bucket), command.optsWithGlobals<PagesOptions>());
  });
}

async function list(bucket: string, options: PagesOptions): Promise<ExitCode> {
  const client = clientFrom(options);
  const all: string[] = [];
  const missing = await eachPage(client, bucket, options, false, async ({ keys }) => {
    if (options.o === 'json') all.push(...keys);
    else if (keys.length > 0) await writeData(keys.map((key) => `${printable(key)}\n`).join(''));
  });
  if (options.o === 'json') await writeJson({ bucket, keys: all, complete: missing === 0 });
  return exitFor(missing);
}

import { access } from 'node:fs/promises';
import { basename } from 'node:path';
import type { Accepted } from '@circlet/coordinator/reconcile/check.ts';
import { moduleName } from '@circlet/coordinator/reconcile/module-name.ts';
import { checkFile } from '@circlet/coordinator/reconcile/module-process.ts';
import type { Command } from 'commander';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, fileFailure, usageFailure } from '../output/failure.ts';
import { plural } from '../output/human.ts';
import { needsNoCluster } from '../support/overlay-option.ts';
import type { GlobalOptions } from '../support/settings.ts';
import { forStdout, sayWarning, writeData, writeJson } from '../output/terminal.ts';

export function addReconcile(program: Command): void {
  const reconcile = program
    .command('reconcile')
    .summary('check modules that merge siblings')
    .description('Work with the modules that coordinators use to merge siblings. No cluster is needed.');
  const check = reconcile
    .command('check')
    .summary('check whether a coordinator would accept a module')
    .description(
      'Load a module as a coordinator does, and test on its samples, and on values generated from them, that merge is commutative, ' +
        'associative and idempotent. If it is not, show a counter-example and exit with 1. Also show whether it fails on long integers.',
    )
    .argument('<file>', 'NAME.ts, .mts, .js or .mjs');
  needsNoCluster(check);
  check.action(async (file: string) => {
    const { o } = check.optsWithGlobals<GlobalOptions>();
    await checkOne(file, o === 'json');
  });
}

async function checkOne(file: string, asJson: boolean): Promise<void> {
  const name = moduleName(basename(file));
  if (name === undefined)
    throw usageFailure(
      `a module is NAME.ts, .mts, .js or .mjs, with letters, digits, - and _ in its name: not ${basename(file)}.`,
    );
  await access(file).catch((error: unknown) => {
    throw fileFailure(`read ${file}`, error);
  });
  const verdict = await checkFile(file);
  const isRefused = 'refused' in verdict;
  if (asJson) await writeJson({ name, status: isRefused ? 'refused' : 'accepted', ...verdict });
  else
    await writeData(isRefused ? `${printableLines(verdict.refused)}\n` : `${name}: ${summaryOf(verdict)}\n`);
  if (isRefused)
    throw new Failure(`a coordinator would refuse ${name}, and leave siblings as they are.`, EXIT.failure);
  if (2 * verdict.skipped > verdict.generated)
    sayWarning(
      `merge threw in ${verdict.skipped} of ${plural(verdict.generated, 'case')} with generated values, so little was tested beyond ` +
        'the samples themselves. Add more samples.',
    );
}

function summaryOf({ cases, merges, longNumbers }: Accepted): string {
  const summary = `commutative, associative and idempotent in ${plural(cases, 'case')} (${plural(merges, 'merge')}).`;
  if (longNumbers === undefined) return summary;
  return `${summary}\nIt does not merge integers beyond 2^53, which json() reads as bigint: ${printableLines(longNumbers)}`;
}

function printableLines(text: string): string {
  return text.split('\n').map(forStdout).join('\n');
}

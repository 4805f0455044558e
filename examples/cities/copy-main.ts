import { Command, InvalidArgumentError } from 'commander';
import { copyCities } from './copy.ts';

/** `npm run example:copy` */
const options = new Command('copy')
  .description(
    'Import 135,000 places from a Windows CSV, copy them to a second cluster by export and import, and compare',
  )
  .option('--records <n>', 'only the first n places', parseCount)
  .option('--batch <n>', 'records in each request of the imports', parseCount, 100)
  .parse()
  .opts<{ records?: number; batch: number }>();

function parseCount(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('Give a whole number, 1 or more.');
  return Number(text);
}

const say = (line: string): void => void process.stdout.write(`${line}\n`);

const { records, differences } = await copyCities({ ...options, say });
if (differences.length === 0) {
  say(`Equal: both clusters hold the ${records} source rows, and their exports are the same bytes.`);
} else {
  say(`Not equal: ${differences.length} differences, beginning with\n${differences.slice(0, 20).join('\n')}`);
  process.exitCode = 1;
}

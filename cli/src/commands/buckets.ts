import type { BucketInfo } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { formatDuration } from '../output/duration.ts';
import { explaining, usageFailure } from '../output/failure.ts';
import { formatCount } from '../output/human.ts';
import { clientFrom, type GlobalOptions } from '../support/settings.ts';
import { type Column, formatTable } from '../output/table.ts';
import { writeData, writeJson } from '../output/terminal.ts';
import { checkedBucket } from '../support/name-checks.ts';

export function addBuckets(program: Command): void {
  const command = program
    .command('buckets')
    .summary('show and change what buckets say for all their keys')
    .description(
      'Show the buckets that have properties: quorums, the largest value, and what becomes of concurrent values. A bucket that is ' +
        'not listed has the defaults of the cluster.',
    );
  command.action(async () => {
    const options = command.optsWithGlobals<GlobalOptions>();
    const client = clientFrom(options);
    const buckets = await explaining('read the buckets', client.buckets());
    if (options.o === 'json') await writeJson({ buckets });
    else await writeData(buckets.length === 0 ? 'no bucket has properties\n' : tableOf(buckets));
  });
  addSet(command);
}

function addSet(buckets: Command): void {
  const command = buckets
    .command('set')
    .summary('change the properties of a bucket')
    .description(
      'Change the properties that are named and leave the others: r, w, pr and pw (a number, one, quorum or all), sloppy (true or ' +
        'false), reconcile (siblings, lww or the name of a module), valueBytes and ttlSeconds. Without a value, as in r=, one is taken back. In ' +
        'force on every coordinator within 5 s.',
    )
    .argument('<bucket>')
    .argument('<property=value...>');
  command.action(async (bucket: string, words: readonly string[]) => {
    const options = command.optsWithGlobals<GlobalOptions>();
    const name = checkedBucket(bucket);
    const changes = words.map(changeOf);
    const client = clientFrom(options);
    const set = async () => {
      const { properties } = await client.getBucket(name);
      const said = Object.entries({ ...properties, ...Object.fromEntries(changes) });
      const kept = said.filter(([, value]) => value !== undefined);
      return await client.setBucket(name, Object.fromEntries(kept));
    };
    const changed = await explaining('change the bucket', set());
    if (options.o === 'json') await writeJson(changed);
    else await writeData(tableOf([changed]));
  });
}

/** The cluster knows which properties there are; here only the type of the value is told. */
function changeOf(word: string): readonly [string, unknown] {
  const [, name, value] = /^([A-Za-z]+)=(.*)$/s.exec(word) ?? [];
  if (name === undefined || value === undefined)
    throw usageFailure('a property is NAME=VALUE, such as r=1. Give it so.');
  if (value === '') return [name, undefined];
  if (/^\d{1,15}$/.test(value)) return [name, Number(value)];
  return [name, value === 'true' || value === 'false' ? value === 'true' : value];
}

function tableOf(buckets: readonly BucketInfo[]): string {
  return formatTable(COLUMNS, buckets);
}

const COLUMNS: readonly Column<BucketInfo>[] = [
  { title: 'BUCKET', value: ({ bucket }) => bucket },
  { title: 'PROPERTIES', value: ({ properties }) => wordsOf(properties) },
  { title: 'VERSION', value: ({ version }) => formatCount(version), align: 'right' },
  { title: 'CHANGED', value: changedOf },
];

function wordsOf(properties: BucketInfo['properties']): string {
  const words = Object.entries(properties).map(([name, value]) => `${name}=${String(value)}`);
  return words.length === 0 ? '-' : words.join(' ');
}

function changedOf({ changedAt }: BucketInfo): string {
  const ms = Date.now() - Date.parse(changedAt ?? '');
  return Number.isNaN(ms) ? '-' : `${formatDuration(Math.max(0, ms))} ago`;
}

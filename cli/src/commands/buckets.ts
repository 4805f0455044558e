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
    .summary('show or change bucket properties')
    .description(
      'Show the buckets that have properties: quorums, the value size limit, the TTL and how siblings are reconciled. A bucket that is ' +
        'not listed uses the defaults of the cluster.',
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
      'Change the given properties and keep the others: r, w, pr and pw (a number, one, quorum or all), sloppy (true or ' +
        'false), reconcile (siblings, lww or the name of a module), valueBytes and ttlSeconds. An empty value, as in r=, resets a property. ' +
        'Every coordinator applies the change within 5 s.',
    )
    .argument('<bucket>')
    .argument('<property=value...>');
  command.action(async (bucket: string, words: readonly string[]) => {
    const options = command.optsWithGlobals<GlobalOptions>();
    const name = checkedBucket(bucket);
    const changes = words.map(parseProperty);
    const client = clientFrom(options);
    const set = async () => {
      const { properties } = await client.getBucket(name);
      const merged = Object.entries({ ...properties, ...Object.fromEntries(changes) });
      const kept = merged.filter(([, value]) => value !== undefined);
      return await client.setBucket(name, Object.fromEntries(kept));
    };
    const changed = await explaining('change the bucket', set());
    if (options.o === 'json') await writeJson(changed);
    else await writeData(tableOf([changed]));
  });
}

/** Parses NAME=VALUE and infers the value's type. The cluster validates the name. */
function parseProperty(word: string): readonly [string, unknown] {
  const [, name, value] = /^([A-Za-z]+)=(.*)$/s.exec(word) ?? [];
  if (name === undefined || value === undefined)
    throw usageFailure('give each property as NAME=VALUE, such as r=1.');
  if (value === '') return [name, undefined];
  if (/^\d{1,15}$/.test(value)) return [name, Number(value)];
  return [name, value === 'true' || value === 'false' ? value === 'true' : value];
}

function tableOf(buckets: readonly BucketInfo[]): string {
  return formatTable(COLUMNS, buckets);
}

const COLUMNS: readonly Column<BucketInfo>[] = [
  { title: 'BUCKET', value: ({ bucket }) => bucket },
  { title: 'PROPERTIES', value: ({ properties }) => propertiesText(properties) },
  { title: 'VERSION', value: ({ version }) => formatCount(version), align: 'right' },
  { title: 'CHANGED', value: changedOf },
];

function propertiesText(properties: BucketInfo['properties']): string {
  const words = Object.entries(properties).map(([name, value]) => `${name}=${String(value)}`);
  return words.length === 0 ? '-' : words.join(' ');
}

function changedOf({ changedAt }: BucketInfo): string {
  const ms = Date.now() - Date.parse(changedAt ?? '');
  return Number.isNaN(ms) ? '-' : `${formatDuration(Math.max(0, ms))} ago`;
}

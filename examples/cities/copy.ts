import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { connect } from '@circlet/client/index.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { cityRows, excelCsv, type Row } from './spreadsheet.ts';

/**
 * Copies the cities with the commands that a user would run: from a Windows CSV into one cluster, out by `export`, and into a
 * second cluster by `import`. Both clusters must hold exactly the source rows, and their exports must be the same bytes.
 */
export interface CopyOptions {
  readonly records?: number | undefined;
  /** The `--batch` of both imports. */
  readonly batch?: number | undefined;
  readonly say: (line: string) => void;
}

export interface CopyReport {
  readonly records: number;
  /** Empty if the copy is exact. */
  readonly differences: readonly string[];
}

const BUCKET = 'cities';
const CIRCLET = fileURLToPath(new URL('../../cli/bin/circlet.mjs', import.meta.url));

export async function copyCities({ records, batch, say }: CopyOptions): Promise<CopyReport> {
  const step = async <T>(title: string, work: () => Promise<T>): Promise<T> => {
    say(title);
    const startMs = performance.now();
    const result = await work();
    say(`took ${((performance.now() - startMs) / 1000).toFixed(1)} s\n`);
    return result;
  };
  using folder = temporaryFolder();
  const rows = cityRows(records);
  writeFileSync(join(folder.path, 'cities.csv'), excelCsv(rows));
  say(`cities.csv has ${rows.length} rows, with a byte order mark, semicolons and CRLF\n`);

  const differences: string[] = [];
  const batching = batch === undefined ? [] : ['--batch', String(batch)];
  for (const [name, source] of [
    ['first', ['cities.csv', '--key', 'id']],
    ['second', ['first.ndjson']],
  ] as const) {
    const cluster = await step(`starting the ${name} cluster: 3 storage nodes, 1 coordinator`, () =>
      startLocalCluster({}),
    );
    try {
      const [url = ''] = cluster.urls;
      const run = (...args: string[]) =>
        step(`$ circlet ${args.join(' ')}`, () => circlet(args, url, folder.path));
      await run('import', BUCKET, ...source, ...batching);
      await run('export', BUCKET, '--file', `${name}.ndjson`);
      const found = await step(`comparing the ${name} cluster with the source rows`, () =>
        compare(url, rows),
      );
      for (const difference of found) differences.push(`${name} cluster: ${difference}`);
    } finally {
      await cluster.down();
    }
  }
  const exported = (name: string): Buffer => readFileSync(join(folder.path, `${name}.ndjson`));
  if (!exported('first').equals(exported('second'))) differences.push('the two exports differ');
  return { records: rows.length, differences };
}

function temporaryFolder(): { readonly path: string } & Disposable {
  const path = mkdtempSync(join(tmpdir(), 'circlet-copy-'));
  const remove = (): void => rmSync(path, { recursive: true, force: true, maxRetries: 5 });
  const cancel = atExit(remove);
  return {
    path,
    [Symbol.dispose]: () => {
      remove();
      cancel();
    },
  };
}

/** Runs the CLI, which prints its own progress and report. */
async function circlet(args: readonly string[], url: string, cwd: string): Promise<void> {
  const child = spawn(process.execPath, [CIRCLET, ...args, '--url', url], {
    cwd,
    stdio: ['ignore', 'inherit', 'inherit'],
  });
  const cancelKill = atExit(() => child.kill('SIGKILL'));
  const [code, signal] = (await once(child, 'exit').finally(cancelKill)) as [number | null, string | null];
  if (code !== 0) throw new Error(`circlet ${args[0]} ended with ${code ?? signal}`);
}

/**
 * Compares the bucket with the source rows. It reads with the client, so that a bug shared by `export` and
 * `import` cannot hide.
 */
async function compare(url: string, rows: readonly Row[]): Promise<string[]> {
  const { raw } = connect({ url });
  const expected = new Map(rows.map((row) => [row.id, row]));
  const differences: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await raw.keyPage(BUCKET, { values: true, r: 'quorum', cursor });
    if (!page.complete) differences.push('a page of the listing is incomplete');
    for (const { key, siblings } of page.objects) {
      const values = siblings.map(({ value }) => Buffer.from(value).toString());
      if (
        !isDeepStrictEqual(
          values.map((text): unknown => JSON.parse(text)),
          [expected.get(key)],
        )
      )
        differences.push(`${key} holds ${values.join(' and ')}`);
      expected.delete(key);
    }
    ({ cursor } = page);
  } while (cursor !== undefined);
  return [...differences, ...Array.from(expected.keys(), (key) => `${key} is missing`)];
}

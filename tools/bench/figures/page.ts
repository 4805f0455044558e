import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { markdownTable } from '../../docs/markdown-table.ts';
import { ROOT } from '../../docs/repository-files.ts';
import { Samples } from '../runner/rounds.ts';
import type { Run } from './run.ts';
import type { Section } from './section.ts';

export const PAGE = join(ROOT, 'docs/performance.md');
const CHARTS = join(ROOT, 'docs/performance');
/** The run that the page shows, with every round of every figure. */
export const PUBLISHED = join(CHARTS, 'run.json');

/** `<!-- table: NAME -->` stands before a table that a run replaces. */
const TABLE = /^<!-- table: ([\w-]+) -->\n(?:\n(?:\|.*\n)+)?/gm;

/** Returns the page and its charts, by their paths. */
export function filesOf(page: string, run: Run, sections: readonly Section[]): ReadonlyMap<string, string> {
  const tables: Record<string, string> = { setup: setupTableOf(run, sections) };
  const files = new Map<string, string>();
  for (const section of sections) {
    const samples = new Samples(
      Object.entries(must(run[section.name], `${section.name} was measured`).figures),
    );
    Object.assign(tables, section.tables(samples));
    if (section.chart) files.set(join(CHARTS, `${section.name}.svg`), section.chart(samples));
  }
  return files.set(PAGE, withTables(page, tables));
}

/** Throws unless the page has exactly one place for each table. */
export function withTables(page: string, tables: Readonly<Record<string, string>>): string {
  const places = Array.from(page.matchAll(TABLE), ([, name = '']) => name);
  const [found, wanted] = [places, Object.keys(tables)].map((names) => names.toSorted().join(', '));
  if (found !== wanted)
    throw new Error(`the page has places for the tables ${found}, but the run has ${wanted}`);
  return page.replaceAll(TABLE, (_, name: string) => `<!-- table: ${name} -->\n\n${tables[name]}\n`);
}

/** Sections that were measured alike share a row. */
function setupTableOf(run: Run, sections: readonly Section[]): string {
  const cellsOf = (name: string) => {
    const { version, commit, machine } = must(run[name], `${name} was measured`);
    const { cpu, cores, memoryGiB, node, nats, etcd } = machine;
    return [`${version}, commit ${commit}`, `${cores} cores of ${cpu}, ${memoryGiB} GiB`, node, nats, etcd];
  };
  const groups = Map.groupBy(
    sections.map(({ name }) => name),
    (name) => cellsOf(name).join(),
  );
  return markdownTable(
    ['Sections', 'Circlet', 'Machine', 'Node', 'nats-server', 'etcd'],
    [...groups.values()].map((names) => [names.join(', '), ...cellsOf(names[0] ?? '')]),
  );
}

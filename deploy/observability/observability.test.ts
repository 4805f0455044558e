import { readFileSync } from 'node:fs';
import { INSTRUMENTS } from '@circlet/otel/metrics/instruments.ts';
import { describe, expect, it } from 'vitest';
import { ALERTS, DASHBOARDS } from './panels.ts';
import { files } from './write.ts';

const read = (path: string) => readFileSync(new URL(path, import.meta.url), 'utf8');

it.each([...files()])('%s is up to date with panels.ts (npm run observability)', (path, text) => {
  expect(read(path)).toBe(text);
});

/** The labels of each series, by its Prometheus name. */
const SERIES = new Map(
  Object.entries(INSTRUMENTS).flatMap(([name, instrument]) => {
    const shown = name.replaceAll('.', '_');
    const attributes = 'attributes' in instrument ? Object.keys(instrument.attributes) : [];
    const labels = attributes.map((attribute) => attribute.replaceAll('.', '_'));
    const endings = { gauge: [''], counter: ['_total'], histogram: ['_bucket', '_count', '_sum'] };
    return endings[instrument.kind].map((ending) => [shown + ending, labels] as const);
  }),
);

const panels = Object.values(DASHBOARDS).flatMap((dashboard) => dashboard.panels);
const queries = [
  ...panels.flatMap(({ title, lines }) => Object.values(lines).map((expr) => [title, expr] as const)),
  ...Object.entries(ALERTS).map(([name, { expr }]) => [name, expr] as const),
];

describe('every query uses only metrics and labels that exist', () => {
  it.each(queries)('%s', (_, expr) => {
    const metrics = [...expr.matchAll(/\b(?:circlet|process|nodejs)_\w+(?=[[{) ]|$)/g)].map(([name]) => name);
    const labels = Object.values(INSTRUMENTS).flatMap((instrument) =>
      'attributes' in instrument
        ? Object.keys(instrument.attributes).map((name) => name.replaceAll('.', '_'))
        : [],
    );
    const queried = metrics.filter((name) => name !== 'circlet_pod' && !labels.includes(name));
    expect(queried.length).toBeGreaterThan(0);
    expect(queried.filter((name) => !SERIES.has(name))).toEqual([]);
    for (const [, label = ''] of expr.matchAll(/[{,]\s*(?!namespace=)(\w+)=~?"/g))
      expect(queried.some((name) => SERIES.get(name)?.includes(label))).toBe(true);
  });
});

it('every dashboard query is limited to the selected namespace', () => {
  const lines = panels.flatMap((panel) => Object.values(panel.lines));
  const unselected = (expr: string) =>
    // The right side of a join takes its namespace from the left.
    [...expr.replace(/ and on \(namespace.*/, '').matchAll(/\b(\w+)\b(?!\{namespace="\$namespace")/g)]
      .map(([name]) => name)
      .filter((name) => SERIES.has(name));
  expect(unselected('sum(circlet_ready)')).toEqual(['circlet_ready']);
  expect(lines.flatMap(unselected)).toEqual([]);
});

it('docs/operations/alerts.md has exactly one runbook for each alert', () => {
  const page = read('../../docs/operations/alerts.md');
  expect([...page.matchAll(/^## (\w+)$/gm)].map(([, name]) => name)).toEqual(Object.keys(ALERTS));
});

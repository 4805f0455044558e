import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CONFIGURATION_PAGE, configurationPage } from './configuration.ts';
import { METRICS_PAGE, metricsPage } from './metrics.ts';
import { indexedRules, protocolRules } from './protocol-page.ts';
import { ruleTags, testMapPage } from './test-map.ts';

const ROOT = join(import.meta.dirname, '../..');

/** Variables that Circlet sets for its own threads and child processes. */
const INTERNAL = [
  'CIRCLET_RELAUNCHED',
  'OTEL_LOGS_EXPORTER',
  'OTEL_METRICS_EXPORTER',
  'OTEL_NODE_RESOURCE_DETECTORS',
];

it('docs/reference/configuration.md is up to date (npm run docs:configuration)', () => {
  expect(readFileSync(CONFIGURATION_PAGE, 'utf8')).toBe(configurationPage());
});

it('docs/reference/metrics.md is up to date (npm run docs:metrics)', () => {
  expect(readFileSync(METRICS_PAGE, 'utf8')).toBe(metricsPage());
});

it('the test map (npm run docs:test-map) links a tagged test under its rule', () => {
  const [, rule32 = ''] = testMapPage().split(/^## \[3[23]\. /m);
  expect(rule32).toContain('](protocol-membership.md#32-members-hold-their-data-for-a-cluster-backup)');
  expect(rule32).toContain('(../../storage/src/core/backup/backup-barrier.test.ts)');
});

it('the index of the protocol links every rule, and the numbers have no gap or duplicate', () => {
  const rules = protocolRules();
  expect(indexedRules()).toEqual(rules);
  // Markdown numbers the index by position.
  expect(rules.map(({ number }) => number)).toEqual(rules.map((_, i) => i + 1));
});

it('every rule of the protocol has a tagged test, and every tag names a rule', () => {
  const rules = protocolRules().map(({ number }) => number);
  expect(rules).not.toEqual([]);
  expect(new Set(ruleTags().map(({ rule }) => rule))).toEqual(new Set(rules));
});

it('the configuration reference lists every variable that the CLI and the tracing code name', () => {
  const variables = globSync(['{cli,otel}/{src,bin}/**/*.{ts,mjs}', 'otel/*.mjs'], { cwd: ROOT })
    .filter((file) => !file.endsWith('.test.ts'))
    .flatMap((file) => readFileSync(join(ROOT, file), 'utf8').match(/\b(?:CIRCLET|OTEL)_[A-Z_]+/g) ?? []);
  expect(variables).toContain('CIRCLET_URL');
  const page = configurationPage();
  expect(variables.filter((name) => !INTERNAL.includes(name) && !page.includes(`\`${name}\``))).toEqual([]);
});

import { execFileSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { Keyv } from 'keyv';
import * as vitest from 'vitest';
import { KeyvCirclet } from '../keyv.ts';

type Suite = (runner: typeof vitest, keyv: typeof Keyv, store: () => KeyvCirclet) => void;

const folder = join(import.meta.dirname, '../../../.tools/keyv-suite');
cpSync(join(import.meta.dirname, 'package.json'), join(folder, 'package.json'));
execFileSync('npm', ['install', '--prefix', folder, '--ignore-scripts', '--no-audit', '--loglevel=error']);
const suites: Record<'default' | 'keyvIteratorTests', Suite> = createRequire(`${folder}/`)(
  './node_modules/@keyv/test-suite/dist/index.js',
);

const { url } = await clusterForFile();
const store = (): KeyvCirclet => new KeyvCirclet({ url });

vitest.describe("Keyv's own suite", () => suites.default(vitest, Keyv, store));
vitest.describe("Keyv's own tests of iterators", () => suites.keyvIteratorTests(vitest, Keyv, store));

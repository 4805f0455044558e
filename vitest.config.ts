import { devNull } from 'node:os';
import { join } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';
import { type Mutate, mutatorOf } from './simulator/src/mutants/apply.ts';
import { CI_REPORTERS } from './tools/testing/strict-reporter.ts';

const exclude = ['**/node_modules/**', '**/dist/**', '.tools/**'];

/** The examples import the package by its name, as an application does. In a checkout that means the sources. */
const resolve = {
  alias: {
    'circlet/client': join(import.meta.dirname, 'client/src/index.ts'),
    'circlet/testing': join(import.meta.dirname, 'cluster/src/testing.ts'),
  },
};

/** Applies the mutant that CIRCLET_MUTANT names. `npm run sim:mutants` changes the variable between two runs. */
const mutate: Mutate = (path, read) => {
  const name = process.env['CIRCLET_MUTANT'];
  return name === undefined ? undefined : mutatorOf(name)(path, read);
};
const mutantPlugin: Plugin = {
  name: 'mutant',
  enforce: 'pre',
  transform: (source, path) => mutate(path, () => source),
  // The cache would hand one mutant's code to the next, so the mutated files bypass it.
  configureVitest: ({ defineCacheKeyGenerator }) =>
    defineCacheKeyGenerator(({ id, sourceCode }) =>
      mutate(id, () => sourceCode) === undefined ? undefined : false,
    ),
};

/** Tests with real processes run one file at a time. */
const ONE_BY_ONE = { fileParallelism: false, testTimeout: 180_000, hookTimeout: 120_000 };

/**
 * The quick tests share processes, which saves loading and compiling the sources for each file. These cannot,
 * because they mock a module, or use what a process has only once: its tracer, or the client's connections.
 */
const ISOLATED = [
  'cli/src/commands/import-expiry.test.ts',
  'coordinator/src/serve.test.ts',
  '{otel,cluster,client}/src/**/*.test.ts',
];
const QUICK = {
  testTimeout: 60_000,
  // Hooks start clusters, and a loaded machine can stall for longer than the defaults allow.
  hookTimeout: 60_000,
  expect: { poll: { timeout: 10_000 } },
};
const NOT_QUICK = [...exclude, '**/*.{cluster,long,waiting}.test.ts'];

/**
 * `npm test` runs `unit`, `isolated` and `cluster`; `npm run test:long` runs the rest. A file with `cluster` or `waiting` in its name
 * needs nats-server. `waiting` tests take long but little CPU, and run beside `cluster-long`.
 */
const PROJECTS = {
  unit: {
    include: ['**/*.test.ts'],
    exclude: [...NOT_QUICK, ...ISOLATED],
    isolate: false,
    restoreMocks: true,
    unstubEnvs: true,
    unstubGlobals: true,
    ...QUICK,
  },
  isolated: { include: ISOLATED, exclude: NOT_QUICK, ...QUICK },
  cluster: { include: ['**/*.cluster.test.ts'], exclude, ...ONE_BY_ONE },
  long: {
    include: ['**/*.long.test.ts'],
    exclude: [...exclude, '**/*.cluster.long.test.ts'],
    testTimeout: 180_000,
    hookTimeout: 120_000,
  },
  'cluster-long': { include: ['**/*.cluster.long.test.ts'], exclude, ...ONE_BY_ONE },
  waiting: { include: ['**/*.waiting.test.ts'], exclude, ...ONE_BY_ONE },
};

export default defineConfig({
  test: {
    // Vitest would leave one core to itself: that is half of a machine with two.
    maxWorkers: '100%',
    ...(CI_REPORTERS.length > 0 && { reporters: ['default', ...CI_REPORTERS] }),
    projects: Object.entries(PROJECTS).map(([name, test]) => ({
      resolve,
      plugins: [mutantPlugin],
      // `circlet kubernetes` looks for its cluster in kubectl's context, which must not be the developer's.
      test: {
        name,
        env: { KUBECONFIG: devNull },
        fsModuleCache: true,
        setupFiles: ['cluster/testing/fail-on-logged-errors.ts'],
        ...test,
      },
    })),
  },
});

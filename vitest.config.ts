import { devNull } from 'node:os';
import { join } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';
import { type Mutate, mutatorOf } from './simulator/src/mutants/apply.ts';
import FailureReporter from './tools/testing/failure-reporter.ts';
import StrictReporter from './tools/testing/strict-reporter.ts';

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
 * Most tests share processes, which saves loading and compiling the sources for each file. These cannot,
 * because they mock a module, or use what a process has only once: its tracer, or the client's connections.
 */
const ISOLATED = [
  'cli/src/commands/import-expiry.integration.test.ts',
  'coordinator/src/serve.integration.test.ts',
  'storage/src/rocksdb/definition.test.ts',
  '{otel,cluster,client}/src/**/*.test.ts',
];
const SHARED = { isolate: false, restoreMocks: true, unstubEnvs: true, unstubGlobals: true };

const SETUP = [
  'cluster/testing/fail-on-logged-errors.ts',
  'cluster/testing/explain-crashes.ts',
  'tools/testing/fixed-seed.ts',
];
/** A loaded machine can stall for longer than the defaults allow. */
const PATIENT = { testTimeout: 180_000, hookTimeout: 60_000, expect: { poll: { timeout: 10_000 } } };
/** These tests only compute, so their time depends on the machine's load alone. */
const QUICK = { ...PATIENT, testTimeout: 600_000, setupFiles: [...SETUP, 'tools/testing/no-real-parts.ts'] };
const NOT_QUICK = [...exclude, '**/*.{smoke,integration,cluster,long,waiting,release}.test.ts'];

/** These create no client, test `connect` itself, or set `autoBatch` themselves. */
const WITHOUT_AUTO_BATCH = [
  'client/src/auto-batch/**',
  'client/src/{connect,examples.integration,final-refusal,json,types}.test.ts',
  'client/src/**/{event-stream,turns,waiting-room}.test.ts',
];

/** A file's name chooses its project, and tools/scripts/test.ts says which command runs which. */
const PROJECTS = {
  unit: { include: ['**/*.test.ts'], exclude: [...NOT_QUICK, ...ISOLATED], ...SHARED, ...QUICK },
  isolated: { include: ISOLATED, exclude: NOT_QUICK, ...QUICK },
  smoke: { include: ['**/*.smoke.test.ts'], exclude, testTimeout: 600_000 },
  integration: {
    include: ['**/*.integration.test.ts'],
    exclude: [...exclude, ...ISOLATED],
    ...SHARED,
    ...PATIENT,
  },
  'integration-isolated': {
    include: ISOLATED.map((pattern) => pattern.replace('*.test', '*.integration.test')),
    exclude,
    ...PATIENT,
  },
  // The client must behave the same with `autoBatch`. These tests run a second time, with that option as the default.
  'auto-batch': {
    include: ['client/{src,adapters}/**/*.test.ts'],
    exclude: [...exclude, '**/*.long.test.ts', ...WITHOUT_AUTO_BATCH],
    ...PATIENT,
    setupFiles: [...SETUP, 'client/testing/with-auto-batch.ts'],
  },
  cluster: { include: ['**/*.cluster.test.ts'], exclude, ...ONE_BY_ONE },
  long: {
    include: ['**/*.long.test.ts'],
    exclude: [...exclude, '**/*.cluster.long.test.ts'],
    testTimeout: 180_000,
    hookTimeout: 120_000,
  },
  'cluster-long': { include: ['**/*.cluster.long.test.ts'], exclude, ...ONE_BY_ONE },
  waiting: { include: ['**/*.waiting.test.ts'], exclude, ...ONE_BY_ONE },
  release: { include: ['**/*.release.test.ts'], exclude, ...ONE_BY_ONE },
};

export default defineConfig({
  test: {
    // Vitest would leave one core to itself: that is half of a machine with two.
    maxWorkers: '100%',
    reporters: ['default', new StrictReporter(), new FailureReporter()],
    projects: Object.entries(PROJECTS).map(([name, test]) => ({
      resolve,
      plugins: [mutantPlugin],
      // `circlet kubernetes` looks for its cluster in kubectl's context, which must not be the developer's.
      test: {
        name,
        env: { KUBECONFIG: devNull },
        // See shared/bin/no-fast-calls.mjs.
        execArgv: ['--no-turbo-fast-api-calls'],
        fsModuleCache: true,
        setupFiles: SETUP,
        ...test,
      },
    })),
  },
});

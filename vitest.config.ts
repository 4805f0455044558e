import { join } from 'node:path';
import { defineConfig } from 'vitest/config';

const exclude = ['**/node_modules/**', '**/dist/**', '.tools/**'];

/** The examples import the package by its name, as an application does. In a checkout that means the sources. */
const resolve = {
  alias: {
    'circlet/client': join(import.meta.dirname, 'client/src/index.ts'),
    'circlet/testing': join(import.meta.dirname, 'cluster/src/testing.ts'),
  },
};

/**
 * `npm test` runs `name.test.ts`, which needs no other program, and `name.cluster.test.ts`, which needs nats-server.
 * `npm run test:long` runs `name.long.test.ts`, and beside those `name.waiting.test.ts`, which takes long but little CPU.
 */
export default defineConfig({
  test: {
    // Vitest would leave one core to itself: that is half of a machine with two.
    maxWorkers: '100%',
    projects: [
      {
        resolve,
        test: {
          name: 'unit',
          include: ['**/*.test.ts'],
          exclude: [...exclude, '**/*.{cluster,long,waiting}.test.ts'],
          testTimeout: 60_000,
        },
      },
      ...['cluster', 'long', 'waiting'].map((name) => ({
        resolve,
        test: {
          name,
          include: [`**/*.${name}.test.ts`],
          exclude,
          fileParallelism: false,
          testTimeout: 180_000,
          hookTimeout: 120_000,
        },
      })),
    ],
  },
});

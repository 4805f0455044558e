import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import StrictReporter from '../../../tools/testing/strict-reporter.ts';

/** Any order works, but in that of their names the scenarios need the least preparation. */
class ByName extends BaseSequencer {
  override sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return Promise.resolve(files.toSorted((a, b) => a.moduleId.localeCompare(b.moduleId)));
  }
}

/** main.ts runs this, with a cluster in KUBECONFIG. */
export default defineConfig({
  test: {
    dir: import.meta.dirname,
    include: ['scenarios/*.scenario.ts'],
    fileParallelism: false,
    unstubEnvs: true,
    sequence: { sequencer: ByName },
    reporters: ['verbose', new StrictReporter()],
    testTimeout: 900_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 180_000, interval: 2000 } },
  },
});

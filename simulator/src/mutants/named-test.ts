import { join } from 'node:path';
import { createVitest, type TestModule, type Vitest } from 'vitest/node';
import { editsByPath } from './apply.ts';
import type { Mutant, NamedTest } from './mutants.ts';

const ROOT = join(import.meta.dirname, '../../..');

const literally = (text: string): string => text.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&');

/** `missing` also covers a file that fails to load. */
export type Outcome = 'passed' | 'failed' | 'missing';

/**
 * Runs the mutants' named tests, one run at a time. All runs share one Vitest, because starting it takes longer than
 * most of the tests. Each run has new worker processes, so it loads every source again.
 */
export class NamedTests implements AsyncDisposable {
  private readonly vitest: Vitest;

  private constructor(vitest: Vitest) {
    this.vitest = vitest;
  }

  static async start(): Promise<NamedTests> {
    const vitest = await createVitest({ root: ROOT, watch: false, reporters: [{}], maxWorkers: 1 });
    await vitest.standalone();
    await vitest.globTestSpecifications();
    return new NamedTests(vitest);
  }

  /** Runs the tests as they are, and returns a function that gives the outcome of each. */
  async run(tests: readonly NamedTest[]): Promise<(test: NamedTest) => Outcome> {
    const specifications = [...Map.groupBy(tests, ({ file }) => join(ROOT, file))].flatMap(([path, own]) => {
      const testNamePattern = new RegExp(own.map(({ title }) => literally(title)).join('|'));
      return this.vitest
        .getModuleSpecifications(path)
        .map(({ project }) => project.createSpecification(path, { testNamePattern }));
    });
    const { testModules } = await this.vitest.runTestSpecifications(specifications);
    // Vitest takes a failed test for a failure of this process.
    process.exitCode = undefined;
    const outcomes = new Map(tests.map((test) => [test, outcomeOf(test, testModules)]));
    return (test) => outcomes.get(test) ?? 'missing';
  }

  /** Runs one test with a mutant, which the plugin in vitest.config.ts applies. */
  async runWith(mutant: Mutant, test: NamedTest): Promise<Outcome> {
    const forgetSources = () => {
      for (const path of editsByPath(mutant).keys()) this.vitest.invalidateFile(path);
    };
    process.env['CIRCLET_MUTANT'] = mutant.name;
    forgetSources();
    try {
      return (await this.run([test]))(test);
    } finally {
      delete process.env['CIRCLET_MUTANT'];
      forgetSources();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.vitest.close();
  }
}

function outcomeOf({ file, title }: NamedTest, modules: readonly TestModule[]): Outcome {
  const tests = modules.find(({ moduleId }) => moduleId === join(ROOT, file))?.children.allTests() ?? [];
  const state = [...tests].find(({ name }) => name === title)?.result().state;
  return state === 'passed' || state === 'failed' ? state : 'missing';
}

import { appendFileSync } from 'node:fs';
import type { Reporter, TestModule, Vitest } from 'vitest/node';

/**
 * Fails a run in which no test ran, and with CI one in which any was skipped. `.ci/run` and `npm run verify` set CI.
 * Tests skip when the machine lacks a program, root or the git history,
 * which suits a laptop, but would let CI pass without them. It also records each file's time for `npm run verify`.
 */
export default class StrictReporter implements Reporter {
  private titleFilter: RegExp | undefined;

  onInit({ config }: Vitest): void {
    this.titleFilter = config.testNamePattern;
  }

  onTestModuleEnd(file: TestModule): void {
    const times = process.env['VERIFY_TIMES_FILE'];
    const { collectDuration, duration } = file.diagnostic();
    if (times !== undefined)
      appendFileSync(
        times,
        `${Math.round((collectDuration + duration) / 1000)} s\t${file.relativeModuleId}\n`,
      );
  }

  onTestRunEnd(files: readonly TestModule[]): void {
    const tests = files.flatMap((file) => Array.from(file.children.allTests()));
    if (tests.every((test) => test.result().state === 'skipped')) {
      process.stderr.write(
        'FAILED, as no test ran. Check the paths and -t, and what the skipped tests need.\n',
      );
      process.exitCode = 1;
    }
    if (!process.env['CI']) return;
    for (const file of files) {
      for (const { fullName } of file.children.allTests('skipped')) {
        if (this.titleFilter?.test(fullName) === false) continue;
        process.stderr.write(
          `FAILED, as CI allows no skipped test: ${file.relativeModuleId} > ${fullName}\n`,
        );
        process.exitCode = 1;
      }
    }
  }
}

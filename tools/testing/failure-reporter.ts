import { stripVTControlCharacters } from 'node:util';
import type { Reporter, SerializedError, TestModule } from 'vitest/node';

const MESSAGE_CHARS_MAX = 300;

/** Prints each failure in one line, with its place and its error. tools/scripts/test.ts repeats these lines last. */
export default class FailureReporter implements Reporter {
  onTestRunEnd(files: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    for (const file of files) {
      // A file or a suite has errors of its own when its import or one of its hooks fails.
      for (const error of file.errors()) print(placeOf(error, file), error);
      for (const suite of file.children.allSuites())
        for (const error of suite.errors()) print(`${placeOf(error, file)} > ${suite.fullName}`, error);
      for (const test of file.children.allTests('failed'))
        for (const error of test.result().errors ?? [])
          print(`${placeOf(error, file)} > ${test.fullName}`, error);
    }
    for (const error of unhandled) print('outside any test', error);
  }
}

function placeOf({ stacks }: SerializedError, { moduleId, relativeModuleId }: TestModule): string {
  const line = stacks?.find(({ file }) => file === moduleId)?.line;
  return line === undefined ? relativeModuleId : `${relativeModuleId}:${line}`;
}

function print(place: string, { message }: SerializedError): void {
  const oneLine = stripVTControlCharacters(message).replaceAll(/\s+/g, ' ');
  process.stderr.write(`FAILED: ${place}: ${oneLine.slice(0, MESSAGE_CHARS_MAX)}\n`);
}

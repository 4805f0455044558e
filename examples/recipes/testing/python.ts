import { join } from 'node:path';
import { programDriver } from '../../../clients/testing/driver.ts';
import { PYTHON } from '../../../clients/testing/install.ts';
import type { Recipes } from './crash-tests.ts';

const RECIPES = join(import.meta.dirname, '..');

/** The Python recipes, in a process that runs until the test file ends. The Python client must be installed. */
export function pythonRecipes(): Recipes {
  const driver = programDriver<object>('env', '-C', RECIPES, PYTHON, '-B', '-m', 'testing.driver');
  const call = <T>(command: object): Promise<T> =>
    new Promise((resolve, reject) =>
      driver(command, ({ result, error }) =>
        error === undefined ? resolve((result ?? undefined) as T) : reject(new Error(error.message)),
      ),
    );
  return (url) => ({
    assign: (...args) => call({ url, method: 'assign', args }),
    place: (...args) => call({ url, method: 'place', args }),
  });
}

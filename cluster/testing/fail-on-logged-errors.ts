import { afterAll, afterEach } from 'vitest';
import { LoggedErrors } from './logged-errors.ts';

/** Vitest runs this before each test file. */
const errors = new LoggedErrors();

afterEach(() => errors.check());

afterAll(() => {
  try {
    errors.check();
  } finally {
    errors.close();
  }
});

import { TRIES_ALL } from '@circlet/shared/testing/cases.ts';
import { configureGlobal } from 'fast-check';

/** Vitest runs this before each test file. With a fixed seed, only a change can make a property fail in CI. */
if (!TRIES_ALL) configureGlobal({ seed: 1 });

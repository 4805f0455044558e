import { DRAWS_SEEDS } from '@circlet/shared/testing/cases.ts';
import { configureGlobal } from 'fast-check';

/** Vitest runs this before each test file. With a fixed seed, only a change can make a property fail. */
if (!DRAWS_SEEDS) configureGlobal({ seed: 1 });

import { SQLITE } from '../sqlite/definition.ts';
import type { DurableEngine } from './durable/durable-engine.ts';

/** The engine of every data directory. */
export const DEFAULT_ENGINE: DurableEngine = SQLITE;

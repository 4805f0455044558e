#!/usr/bin/env node
// The package's `circlet`. A checkout runs its sources, so that a stale build is never used by mistake.
import { existsSync } from 'node:fs';

const isCheckout = existsSync(new URL('../cli/src/main.ts', import.meta.url));
await import(isCheckout ? '../cli/bin/circlet.mjs' : '../dist/cli/bin/circlet.mjs');

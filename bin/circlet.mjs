#!/usr/bin/env node
// The package's `circlet`. A checkout runs its sources, so that a stale build is never used by mistake.
import { existsSync } from 'node:fs';

const has = (path) => existsSync(new URL(path, import.meta.url));
// Yarn 1 installs the sources from git, and Node runs no TypeScript below node_modules.
const isCheckout = has('../cli/src/main.ts') && !import.meta.url.includes('/node_modules/');

if (isCheckout && !has('../node_modules')) {
  fail('this checkout lacks its dependencies. Run "npm ci" in it.');
} else if (!isCheckout && !has('../dist/cli/bin/circlet.mjs')) {
  fail(
    'this package was installed without its build, as happens when an install from git runs no scripts. ' +
      'Run "npm ci && npm pack --ignore-scripts=false" in a clone of Circlet, and install the tarball that it writes.',
  );
} else {
  await import(isCheckout ? '../cli/bin/circlet.mjs' : '../dist/cli/bin/circlet.mjs');
}

function fail(line) {
  process.stderr.write(`circlet: ${line}\n`);
  process.exitCode = 1;
}

import module from 'node:module';
import { fileURLToPath } from 'node:url';
import './no-fast-calls.mjs';

// Deno and Bun claim a Node version that says little about what they can run.
if (!process.versions.deno && !process.versions.bun) {
  if (Number.parseInt(process.versions.node, 10) < 26) {
    process.stderr.write(`Circlet needs Node 26 or later; this is ${process.versions.node}.\n`);
    process.exit(1);
  }
  // Not the system's temporary directory: any user who can write there could run code as this one.
  module.enableCompileCache(fileURLToPath(new URL('../../node_modules/.cache/circlet', import.meta.url)));
}

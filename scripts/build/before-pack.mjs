// npm runs `prepare` when it packs, when it installs the package from git, and on every install in a checkout. The last needs no build.
import { spawnSync } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findNode } from '../../shared/bin/find-node.mjs';

const root = fileURLToPath(new URL('../..', import.meta.url));
const isInCheckout = `${realpathSync(process.env.INIT_CWD ?? '.')}${sep}`.startsWith(root);

if (!isInCheckout || ['pack', 'publish'].includes(process.env.npm_command)) {
  const build = fileURLToPath(new URL('main.ts', import.meta.url));
  process.exitCode = spawnSync(await findNode(), [build], { stdio: 'inherit' }).status ?? 1;
}

// Builds the package when npm is about to pack it. Plain JavaScript, since it may run on Node 20.
//
// `npm pack` runs `prepack`. An install from git does not: it runs `npm install` in a temporary clone and packs what is there. The usual
// answer, a `prepare` script, makes npm warn every user about an install script. So `postprepare` calls this file too, and it builds
// only in such a clone, which npm marks with a variable.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { findNode } from '../../../shared/bin/find-node.mjs';

if (process.env.npm_lifecycle_event === 'prepack' || process.env._PACOTE_NO_PREPARE_ !== undefined) {
  const build = fileURLToPath(new URL('main.ts', import.meta.url));
  process.exitCode = spawnSync(await findNode(), [build], { stdio: 'inherit' }).status ?? 1;
}

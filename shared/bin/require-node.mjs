// Plain JavaScript, so that a Node too old to read our TypeScript can still say so.
import module from 'node:module';
import { fileURLToPath } from 'node:url';

/** Before 24.7, `node:sqlite` does not bind numbered parameters by position: every read and write would fail. */
export const NEEDED = '24.7';
/** Not the system's temporary directory: any user who can write there could run code as this one. */
const COMPILED = fileURLToPath(new URL('../../node_modules/.cache/circlet', import.meta.url));

export const IS_NODE = process.versions.deno === undefined && process.versions.bun === undefined;

export function isSupported(version) {
  const [major, minor] = version.split('.').map(Number);
  const [neededMajor, neededMinor] = NEEDED.split('.').map(Number);
  return major > neededMajor || (major === neededMajor && minor >= neededMinor);
}

/** Ends the process with one clear line on a Node that cannot run Circlet. */
export function requireNode() {
  // Deno and Bun claim a Node version that says little about what they can run.
  if (!IS_NODE) return;
  if (!isSupported(process.versions.node)) {
    process.stderr.write(
      `Circlet needs Node ${NEEDED} or later; this is ${process.versions.node}. ` +
        'The circlet command and the npm scripts (npm start) bring their own Node.\n',
    );
    process.exit(1);
  }
  // From the second start on nothing is compiled: a coordinator is ready in 0.1 s instead of 0.25 and takes 26 MB less,
  // for the compiler that strips types is never loaded. Where nothing can be written, it is compiled as ever.
  module.enableCompileCache(COMPILED);
}

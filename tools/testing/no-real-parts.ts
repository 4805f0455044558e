import childProcess from 'node:child_process';
import { syncBuiltinESMExports } from 'node:module';
import { Server } from 'node:net';
import { afterAll } from 'vitest';

/**
 * Vitest runs this before each file of `npm test`, which must pass without other programs and on a busy machine.
 * Unlike a rule about imports, it also catches a helper or the product that starts a process or a server.
 */
const FORBIDDEN: readonly (readonly [owner: object, method: string])[] = [
  [childProcess.ChildProcess.prototype, 'spawn'],
  [childProcess, 'spawnSync'],
  [childProcess, 'execSync'],
  [childProcess, 'execFileSync'],
  [Server.prototype, 'listen'],
];

for (const [owner, method] of FORBIDDEN) {
  const original: unknown = Reflect.get(owner, method);
  Reflect.set(owner, method, () => {
    throw new Error(`A quick test may not call ${method}. Name its file *.integration.test.ts.`);
  });
  afterAll(() => {
    Reflect.set(owner, method, original);
    syncBuiltinESMExports();
  });
}
syncBuiltinESMExports();

#!/usr/bin/env node
// The launcher: finds a Node that can run Circlet, then starts a server or a client command. Node 20 must be able to run this file.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { findNode } from '../../shared/bin/find-node.mjs';
import { endWithParent, relaunch } from '../../shared/bin/relaunch.mjs';
import { IS_NODE, requireNode } from '../../shared/bin/require-node.mjs';

const SERVERS = new Map([
  ['dev', new URL('../../cluster/bin/start.mjs', import.meta.url)],
  ['storage', new URL('../../storage/bin/storage.mjs', import.meta.url)],
  ['coordinator', new URL('../../coordinator/bin/coordinator.mjs', import.meta.url)],
]);

const given = process.argv.slice(2);
const args = given[0] === 'help' && SERVERS.has(given[1]) ? [given[1], '--help'] : given;
const [command] = args;
const server = SERVERS.get(command);

const node = await chooseNode();
const flags = server === undefined ? [] : flagsOf(server);
const isReady = node === process.execPath && flags.every((flag) => process.execArgv.includes(flag));
if (node !== undefined && !isReady) {
  const inherited = node === process.execPath ? process.execArgv : [];
  relaunch(node, [...flags, ...inherited, fileURLToPath(import.meta.url), ...args]);
} else {
  endWithParent();
  requireNode();
  await start();
}

/**
 * Returns the Node to run with, or undefined if Deno or Bun can run the command itself. The storage engine
 * needs Node.
 */
async function chooseNode() {
  if (!IS_NODE && command !== 'dev' && command !== 'storage') return undefined;
  try {
    return await findNode(say);
  } catch (error) {
    say(error.message);
    return process.exit(1);
  }
}

function say(line) {
  process.stderr.write(`circlet: ${line}\n`);
}

/** Returns the V8 flags in an entry point's first line. They can only be given when Node starts. */
function flagsOf(entry) {
  const [shebang] = readFileSync(entry, 'utf8').split('\n', 1);
  return shebang.split(' ').filter((word) => word.startsWith('--'));
}

async function start() {
  if (server === undefined) {
    await import('../src/main.ts');
    return;
  }
  process.argv = [process.execPath, fileURLToPath(server), ...args.slice(1)];
  // `dev` has --traces instead.
  if (command !== 'dev') await import('../../otel/register.mjs');
  await import(server.href);
}

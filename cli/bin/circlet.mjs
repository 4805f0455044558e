#!/usr/bin/env node
// The launcher: finds a Node that can run Circlet, then starts a server or a client command. Node 20 must be able to run this file.
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { findNode } from '../../shared/bin/find-node.mjs';
import { endWithParent, relaunch } from '../../shared/bin/relaunch.mjs';
import { IS_NODE, isSupported, requireNode } from '../../shared/bin/require-node.mjs';
import { inheritance } from './inherited.mjs';
import { mayAskForHelp, savedAnswer } from './saved-help.mjs';

const SERVERS = new Map([
  ['dev', new URL('../../cluster/bin/start.mjs', import.meta.url)],
  ['test-cluster', new URL('../../cluster/bin/testing.mjs', import.meta.url)],
  ['storage', new URL('../../storage/bin/storage.mjs', import.meta.url)],
  ['coordinator', new URL('../../coordinator/bin/coordinator.mjs', import.meta.url)],
]);

const given = process.argv.slice(2);
const args = given[0] === 'help' && SERVERS.has(given[1]) ? [given[1], '--help'] : given;
const [command] = args;
const server = SERVERS.get(command);

/** The storage engine needs Node. Deno and Bun can run the other commands themselves. */
const canRunHere = IS_NODE
  ? isSupported(process.versions.node)
  : server === undefined || command === 'coordinator';
/** Help is not worth the download of a Node. A package has it saved, and a checkout has a Node among its dependencies. */
const mayBeHelp = !canRunHere && mayAskForHelp(args);
const SAVED_HELP = new URL('../help.json', import.meta.url);
const CHECKOUT_NODE = fileURLToPath(new URL('../../node_modules/node/bin/node', import.meta.url));

const answer =
  mayBeHelp && existsSync(SAVED_HELP)
    ? savedAnswer(JSON.parse(readFileSync(SAVED_HELP, 'utf8')), args)
    : undefined;
if (answer === undefined) await launch();
else show(answer);

function show({ text, isUsageError }) {
  const stream = isUsageError ? process.stderr : process.stdout;
  stream.on('error', (error) => {
    // A reader such as `head` may close the pipe early.
    if (error.code !== 'EPIPE') throw error;
  });
  stream.write(text);
  if (isUsageError) process.exitCode = 2;
}

async function launch() {
  const node = await chooseNode();
  const flags = server === undefined ? [] : flagsOf(server);
  const isReady = node === process.execPath && flags.every((flag) => process.execArgv.includes(flag));
  if (node !== undefined && !isReady) {
    const inherited = node === process.execPath ? process.execArgv : [];
    const forCommand = server === undefined && args.includes('lock') ? inheritance() : undefined;
    relaunch(node, [...flags, ...inherited, fileURLToPath(import.meta.url), ...args], forCommand);
  } else {
    endWithParent();
    requireNode();
    await start();
  }
}

/** Returns the Node to run with, or undefined if Deno or Bun can run the command itself. */
async function chooseNode() {
  if (!IS_NODE && canRunHere) return undefined;
  const isNamed = !['', 'none'].includes(process.env.CIRCLET_NODE ?? '');
  if (mayBeHelp && !isNamed && existsSync(CHECKOUT_NODE)) return CHECKOUT_NODE;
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
  // `dev` starts its own tracing, and a test cluster ignores the OTEL_ variables of the program that it serves.
  if (command === 'storage' || command === 'coordinator') await import('../../otel/register.mjs');
  await import(server.href);
}

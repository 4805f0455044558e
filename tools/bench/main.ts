import type { Command } from 'commander';

/**
 * `npm run bench` and `npm run bench:NAME`. A preset is a command that declares its flags and its workload;
 * `runner/` has the clusters, load, rounds, statistics and tables. Only the chosen preset is loaded, because
 * some import the build.
 */
const PRESETS: Readonly<Record<string, () => Promise<{ readonly preset: Command }>>> = {
  peers: () => import('./peers/main.ts'),
  'anti-entropy': () => import('./anti-entropy/main.ts'),
  bus: () => import('./bus.ts'),
  busy: () => import('./busy.ts'),
  'busy-key': () => import('./busy-key.ts'),
  churn: () => import('./churn.ts'),
  client: () => import('./client.ts'),
  gap: () => import('./peers/gap.ts'),
  idle: () => import('./idle.ts'),
  import: () => import('./import.ts'),
  listing: () => import('./listing.ts'),
  locks: () => import('./locks/main.ts'),
  messages: () => import('./messages.ts'),
  neighbours: () => import('./neighbours/main.ts'),
  'new-keys': () => import('./new-keys.ts'),
  nodes: () => import('./nodes.ts'),
  overload: () => import('./overload/main.ts'),
  restart: () => import('./restart.ts'),
  scale: () => import('./scale.ts'),
  'slow-disk': () => import('./slow-disk.ts'),
  'slow-node': () => import('./peers/slow-node.ts'),
  'start-cluster': () => import('./start-cluster.ts'),
  startup: () => import('./startup.ts'),
  telemetry: () => import('./telemetry.ts'),
  transfer: () => import('./transfer.ts'),
};

const [name = '', ...args] = process.argv.slice(2);
const load = PRESETS[name];
if (load === undefined)
  throw new Error(`there is no preset "${name}"; there are ${Object.keys(PRESETS).join(', ')}`);
await (await load()).preset.parseAsync(args, { from: 'user' });

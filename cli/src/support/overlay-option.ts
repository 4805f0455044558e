import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import { usageFailure } from '../output/failure.ts';

const offline = new WeakMap<Command, () => boolean>();

/** Makes a command ignore the overlay, so that it works while the cluster is gone. `when` runs after parsing. */
export function needsNoCluster(command: Command, when: () => boolean = () => true): void {
  offline.set(command, when);
}

/** Points a command at the cluster of `--overlay`. An argument takes precedence over a variable. */
export async function applyOverlay(program: Command, running: Command): Promise<void> {
  const { overlay } = program.opts<{ overlay?: string }>();
  if (overlay === undefined || offline.get(running)?.() === true) return;
  const sources = ['url', 'admin'].map((name) => running.getOptionValueSourceWithGlobals(name));
  const own = program.getOptionValueSource('overlay');
  if (own === 'env' && sources.includes('cli')) return;
  if (sources.includes(own))
    throw usageFailure(
      own === 'env'
        ? 'CIRCLET_OVERLAY and CIRCLET_URL or CIRCLET_ADMIN are set. Unset one, or give --overlay or --url.'
        : 'give either --overlay, or --url and --admin.',
    );
  if (!existsSync(join(overlay, 'kustomization.yaml')))
    throw usageFailure(
      `${overlay}, which ${own === 'env' ? 'CIRCLET_OVERLAY' : '--overlay'} names, is no overlay.`,
    );
  const connection = await (await import('../kubernetes/connection.ts')).connectTo(overlay);
  // `wait` also waits for the first coordinator.
  if (running.name() !== 'wait') await connection.reach();
  // The program's values take precedence over those of its commands.
  for (const [name, value] of Object.entries({ connection, url: [connection.url], admin: connection.admin }))
    program.setOptionValueWithSource(name, value, 'implied');
}

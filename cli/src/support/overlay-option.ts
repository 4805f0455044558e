import type { Command } from 'commander';
import { usageFailure } from '../output/failure.ts';

/** Points a command at the cluster of `--overlay`. An argument takes precedence over a variable. */
export async function applyOverlay(program: Command, running: Command): Promise<void> {
  const { overlay } = program.opts<{ overlay?: string }>();
  if (overlay === undefined) return;
  const sources = ['url', 'admin'].map((name) => running.getOptionValueSourceWithGlobals(name));
  const own = program.getOptionValueSource('overlay');
  if (own === 'env' && sources.includes('cli')) return;
  if (sources.includes(own))
    throw usageFailure(
      own === 'env'
        ? 'CIRCLET_OVERLAY and CIRCLET_URL or CIRCLET_ADMIN are set. Unset one, or give --overlay or --url.'
        : 'give either --overlay, or --url and --admin.',
    );
  const connection = await (await import('../kubernetes/connection.ts')).connectTo(overlay);
  // The program's values take precedence over those of its commands.
  for (const [name, value] of Object.entries({ connection, url: [connection.url], admin: connection.admin }))
    program.setOptionValueWithSource(name, value, 'implied');
}

import type { Command } from 'commander';
import { usageFailure } from '../output/failure.ts';

const SERVERS = {
  dev: 'run a development cluster in this process: three storage nodes and a coordinator',
  'test-cluster': 'run an empty cluster for a test, which controls it through stdin',
  storage: 'run a storage node',
  coordinator: 'run a coordinator',
} as const;

/** Lists the servers in the help. The launcher (bin/circlet.mjs) starts them, when they are its first argument. */
export function addServers(program: Command): void {
  for (const [name, description] of Object.entries(SERVERS)) {
    program
      .command(name)
      .description(description)
      .allowUnknownOption()
      .allowExcessArguments()
      .action(() => {
        throw usageFailure(`"${name}" comes first and has its own options: see "circlet ${name} --help"`);
      });
  }
}

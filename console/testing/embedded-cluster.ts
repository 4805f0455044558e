import { type EmbeddedCluster, type EmbeddedOptions, startEmbedded } from '@circlet/cluster/embedded.ts';
import { afterAll } from 'vitest';

/** A cluster in this process, for all tests of a file. Unlike `circlet dev`, it can have any number of nodes. */
export async function embeddedClusterForFile(
  size: Pick<EmbeddedOptions, 'members' | 'spares'> = {},
): Promise<EmbeddedCluster> {
  const fatal = (error: unknown): never => {
    throw error;
  };
  const cluster = await startEmbedded({ ...size, version: 'test', log: () => undefined, fatal });
  afterAll(() => cluster.stop());
  return cluster;
}

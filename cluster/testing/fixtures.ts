import { afterAll, beforeEach, onTestFinished } from 'vitest';
import type { EmbeddedCluster, EmbeddedOptions } from '../src/embedded.ts';
import { type ClusterOptions, startCluster } from '../src/testing.ts';
import { FaultProxy } from './fault-proxy.ts';

/** A real cluster in memory for all tests of a file. It has a process of its own, so a test may fake timers. */
export async function clusterForFile(options?: ClusterOptions): Promise<EmbeddedCluster> {
  return forFile(await startCluster(options));
}

/** The same in the test's process, where it can have spare nodes, a data folder or the caller's bus. */
export async function embeddedClusterForFile(options?: Partial<EmbeddedOptions>): Promise<EmbeddedCluster> {
  // The other files need not load the servers.
  const { startEmbedded } = await import('../src/embedded.ts');
  const fatal = (error: unknown): never => {
    throw error;
  };
  return forFile(await startEmbedded({ version: 'test', log: () => undefined, fatal, ...options }));
}

/**
 * Replicas that a test leaves stopped are started before the next one. That can take two seconds, which the last
 * test of a file saves.
 */
function forFile(cluster: EmbeddedCluster): EmbeddedCluster {
  const stopped = new Set<string>();
  const startReplica = async (name: string): Promise<void> => {
    stopped.delete(name);
    await cluster.startReplica(name);
  };
  const stopReplica = async (name: string): Promise<void> => {
    stopped.add(name);
    await cluster.stopReplica(name);
  };
  beforeEach(async () => void (await Promise.all([...stopped].map(startReplica))));
  afterAll(() => cluster.stop());
  return { ...cluster, startReplica, stopReplica };
}

/** A proxy for the current test. */
export async function proxyTo(target: string): Promise<FaultProxy> {
  const proxy = await FaultProxy.start(target);
  onTestFinished(() => proxy[Symbol.asyncDispose]());
  return proxy;
}

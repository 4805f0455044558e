import { availableParallelism, totalmem } from 'node:os';

/** What a process adds to a bug report, beside its own state. */
export interface ReportSources {
  readonly settings: Readonly<Record<string, unknown>>;
  /** Returns the metrics in Prometheus' text format. */
  readonly metrics: () => Promise<string>;
}

/** The text settings that a report shows. Any other, such as a URL or a path, may hold a password. */
const PUBLIC_TEXTS = new Set(['name', 'cluster', 'zone', 'engine', 'logLevel', 'initialMembers']);

/** A pod of an in-process cluster has no sources, and reports its own `samples` as they are. */
export async function processReport(
  version: string,
  sources: ReportSources | undefined,
  samples: readonly unknown[],
): Promise<Record<string, unknown>> {
  const { versions, platform, arch } = process;
  const settings = Object.entries(sources?.settings ?? {}).map(([name, value]) => [name, shown(name, value)]);
  return {
    version,
    runtime: {
      node: versions.node,
      sqlite: versions['sqlite'],
      platform,
      arch,
      cores: availableParallelism(),
      memoryBytes: totalmem(),
    },
    uptimeSeconds: Math.round(process.uptime()),
    settings: Object.fromEntries(settings),
    metrics: (await sources?.metrics())?.split('\n').filter((line) => /^\w/.test(line)) ?? samples,
  };
}

function shown(name: string, value: unknown): unknown {
  const isEmpty = value === '' || (Array.isArray(value) && value.length === 0);
  const isPublic = typeof value === 'number' || typeof value === 'boolean' || PUBLIC_TEXTS.has(name);
  return isPublic || isEmpty ? value : '(withheld)';
}

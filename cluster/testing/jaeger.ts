import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '../../shared/testing/at-exit.ts';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { untilSucceeds } from './until.ts';

export const JAEGER = findProgram('jaeger-2.13.0');

const CONFIG = join(import.meta.dirname, '../../deploy/kustomize/components/jaeger/config.yaml');

export interface JaegerSpan {
  readonly spanID: string;
  readonly operationName: string;
  readonly references: readonly { readonly spanID: string }[];
  readonly tags: readonly { readonly key: string; readonly value: unknown }[];
  /** The `service.name` of the process that made the span. */
  readonly service: string;
}

interface Trace {
  readonly spans: readonly (Omit<JaegerSpan, 'service'> & { readonly processID: string })[];
  readonly processes: Readonly<Record<string, { readonly serviceName: string }>>;
}

export interface Jaeger {
  /** Makes a pod export to this Jaeger. */
  readonly env: Readonly<Record<string, string>>;
  spansOf(traceId: string): Promise<readonly JaegerSpan[]>;
  stop(): void;
}

/** Starts Jaeger with the configuration of the component `jaeger`. Its ports are fixed, so it gets its own loopback address. */
export async function startJaeger(): Promise<Jaeger> {
  const host = `127.${randomInt(1, 255)}.${randomInt(1, 255)}.${randomInt(1, 255)}`;
  // These listeners ignore JAEGER_LISTEN_HOST.
  const settings = [
    `extensions.jaeger_query.http.endpoint=${host}:16686`,
    `extensions.jaeger_query.grpc.endpoint=${host}:16685`,
    'service.telemetry.metrics.level=none',
    'service.telemetry.logs.level=error',
  ];
  const child = spawn(
    must(JAEGER, 'Jaeger'),
    ['--config', CONFIG, ...settings.map((each) => `--set=${each}`)],
    {
      stdio: ['ignore', 'ignore', 'inherit'],
      // Jaeger would otherwise send traces of its own queries to a default port.
      env: { JAEGER_LISTEN_HOST: host, OTEL_TRACES_SAMPLER: 'always_off' },
    },
  );
  const stop = (): void => void child.kill('SIGKILL');
  atExit(stop);
  await untilSucceeds("Jaeger passes its pod's readiness probe", async () => {
    const response = await fetch(`http://${host}:13133/status`);
    if (!response.ok) throw new Error(await response.text());
  });
  return {
    env: { OTEL_EXPORTER_OTLP_ENDPOINT: `http://${host}:4318` },
    spansOf: async (traceId) => {
      const response = await fetch(`http://${host}:16686/api/traces/${traceId}`);
      const { data } = (await response.json()) as { data: Trace[] | null };
      return (data ?? []).flatMap(({ spans, processes }) =>
        spans.map((span) => ({ ...span, service: must(processes[span.processID], 'a process').serviceName })),
      );
    },
    stop,
  };
}

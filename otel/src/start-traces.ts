import { createLogger } from './log.ts';
import { SdkThread } from './sdk-thread.ts';
import { traceWith } from './tracing.ts';

/**
 * Starts the OpenTelemetry SDK as the OTEL_* variables say, for traces alone: metrics are read from the metrics port, and logs are
 * lines on stdout. Once in a process, before its pods.
 */
export async function startTraces(env: NodeJS.ProcessEnv = process.env): Promise<void> {
  const thread = new SdkThread(
    {
      // The other detectors and signals would send more than was asked for, the command line of the process among it.
      OTEL_NODE_RESOURCE_DETECTORS: 'env,host',
      OTEL_SERVICE_NAME: serviceOf(process.argv[1] ?? ''),
      ...env,
      OTEL_METRICS_EXPORTER: 'none',
      OTEL_LOGS_EXPORTER: 'none',
      OTEL_RESOURCE_ATTRIBUTES: resourceOf(env),
    },
    createLogger({ role: 'traces', level: 'warn' }),
  );
  if (await thread.isOn) traceWith(thread);
}

/** `circlet-storage` for what runs `storage.mjs`: each role is a service of its own, as tracing tools see it. */
function serviceOf(entry: string): string {
  const [, role] = /(coordinator|storage)\.mjs$/.exec(entry) ?? [];
  return role === undefined ? 'circlet' : `circlet-${role}`;
}

/** With the pod's name, unless something else is given. */
function resourceOf({
  OTEL_RESOURCE_ATTRIBUTES: given = '',
  CIRCLET_NAME: name = '',
}: NodeJS.ProcessEnv): string {
  if (name === '' || given.includes('service.instance.id=')) return given;
  return given === '' ? `service.instance.id=${name}` : `${given},service.instance.id=${name}`;
}

import { createLogger } from '../log.ts';
import { SdkThread } from './sdk-thread.ts';
import { traceWith } from './tracing.ts';

/**
 * Starts the OpenTelemetry SDK as the OTEL_* variables say, for traces alone: metrics are read from the metrics port, and logs are
 * lines on stdout. Once in a process, before its pods.
 */
export async function startTraces(env: NodeJS.ProcessEnv = process.env): Promise<void> {
  const logger = createLogger({ role: 'traces', level: 'warn' });
  const thread = new SdkThread(
    {
      // The other detectors and signals would send more than was asked for, the command line of the process among it.
      OTEL_NODE_RESOURCE_DETECTORS: 'env,host',
      ...env,
      OTEL_METRICS_EXPORTER: 'none',
      OTEL_LOGS_EXPORTER: 'none',
      OTEL_RESOURCE_ATTRIBUTES: resourceOf(env),
    },
    logger,
  );
  if (await thread.isOn) traceWith(thread);
  else if (env['OTEL_TRACES_EXPORTER'] !== 'none' && env['OTEL_SDK_DISABLED']?.toLowerCase() !== 'true')
    logger.warn(
      { todo: 'there is no exporter: OTEL_TRACES_EXPORTER takes otlp, console or none' },
      'spans_not_sent',
    );
}

/** `circlet-storage` for what runs `storage.mjs`: each role is a service of its own, as tracing tools see it. */
function serviceOf(entry: string): string {
  const [, role] = /(coordinator|storage)\.mjs$/.exec(entry) ?? [];
  return role === undefined ? 'circlet' : `circlet-${role}`;
}

/** With the pod's role and name. Of two values the later counts, and OTEL_SERVICE_NAME before both. */
function resourceOf({
  OTEL_RESOURCE_ATTRIBUTES: given = '',
  CIRCLET_NAME: name = '',
}: NodeJS.ProcessEnv): string {
  const ours = [`service.name=${serviceOf(process.argv[1] ?? '')}`, name && `service.instance.id=${name}`];
  return [...ours, given].filter((pairs) => pairs !== '').join(',');
}

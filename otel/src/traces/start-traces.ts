import { createLogger } from '../log.ts';
import { SdkThread } from './sdk-thread.ts';
import { traceWith } from './tracing.ts';

/**
 * Starts the OpenTelemetry SDK from the OTEL_* variables, for traces only: metrics are scraped from the
 * metrics port, and logs go to stdout. Call it once per process, before starting any pod.
 */
export async function startTraces(env: NodeJS.ProcessEnv = process.env): Promise<void> {
  const logger = createLogger({ role: 'traces', level: 'warn' });
  const thread = new SdkThread(
    {
      // Other detectors and signals would export more than the operator expects, including the process's
      // command line.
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

/**
 * Returns the service name for an entry script, such as `circlet-storage` for `storage.mjs`. Tracing tools
 * show each role as a service.
 */
function serviceOf(entry: string): string {
  const [, role] = /(coordinator|storage)\.mjs$/.exec(entry) ?? [];
  return role === undefined ? 'circlet' : `circlet-${role}`;
}

/**
 * Adds the pod's role and name to the resource attributes. The operator's values come later and win, and
 * OTEL_SERVICE_NAME overrides both.
 */
function resourceOf({
  OTEL_RESOURCE_ATTRIBUTES: given = '',
  CIRCLET_NAME: name = '',
}: NodeJS.ProcessEnv): string {
  const ours = [`service.name=${serviceOf(process.argv[1] ?? '')}`, name && `service.instance.id=${name}`];
  return [...ours, given].filter((pairs) => pairs !== '').join(',');
}

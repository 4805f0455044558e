import { diag, DiagLogLevel } from '@opentelemetry/api';
import { NodeSDK } from '@opentelemetry/sdk-node';
import { type IdGenerator, RandomIdGenerator } from '@opentelemetry/sdk-trace';
import { whenStopping } from './last-spans.ts';
import { createLogger } from './log.ts';
import { decideBy } from './new-traces.ts';
import { LinkSampler } from './sampler.ts';

const logger = createLogger({ role: 'traces', level: 'warn' });

/**
 * Starts the OpenTelemetry SDK as the OTEL_* variables say, for traces alone: metrics are read from the metrics port, and logs are
 * lines on stdout. Once in a process.
 */
export function startTraces(env: NodeJS.ProcessEnv = process.env): void {
  // The other signals and detectors would send more than was asked for, the command line of the process among it.
  env['OTEL_METRICS_EXPORTER'] = env['OTEL_LOGS_EXPORTER'] = 'none';
  env['OTEL_NODE_RESOURCE_DETECTORS'] ??= 'env,host';
  env['OTEL_SERVICE_NAME'] ??= serviceOf(process.argv[1] ?? '');
  env['OTEL_RESOURCE_ATTRIBUTES'] = resourceOf(env);
  const sampler = new LinkSampler(env);
  if (!sampler.isUnderstood) {
    const todo =
      'everything is traced; for one in a hundred: OTEL_TRACES_SAMPLER=parentbased_traceidratio OTEL_TRACES_SAMPLER_ARG=0.01';
    logger.warn({ todo }, 'sampler_not_understood');
  }
  const sdk = new NodeSDK({ sampler, idGenerator: idsDecidedBy(sampler) });
  sdk.start();
  if (env['OTEL_LOG_LEVEL'] === undefined) warnOfErrors();
  whenStopping(() => sdk.shutdown());
}

/** The sampler goes by the id alone, so the SDK comes to the same decision when it is given the same one. */
function idsDecidedBy(sampler: LinkSampler): IdGenerator {
  const random = new RandomIdGenerator();
  const chosen: string[] = [];
  decideBy((traceId, isParentSampled) => {
    if (!sampler.takes(traceId, isParentSampled)) return false;
    if (isParentSampled === undefined) chosen[0] = traceId;
    return true;
  });
  return {
    generateTraceId: () => chosen.pop() ?? random.generateTraceId(),
    generateSpanId: () => random.generateSpanId(),
  };
}

/** The SDK is silent about a collector that it cannot reach. Its own words may have the address, with credentials in it. */
function warnOfErrors(): void {
  let saidMs = Number.NEGATIVE_INFINITY;
  const error = () => {
    if (performance.now() - saidMs < WARN_EVERY_MS) return;
    saidMs = performance.now();
    logger.warn({ todo: 'see to the collector; OTEL_LOG_LEVEL=error says more' }, 'spans_not_sent');
  };
  diag.setLogger({ error, warn: error, info: error, debug: error, verbose: error }, DiagLogLevel.ERROR);
}

const WARN_EVERY_MS = 60_000;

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

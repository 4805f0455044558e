import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const ONE_SPAN = `
  import { begin } from './span.ts';
  import { processTracer, sendLastSpans } from './tracing.ts';
  processTracer()?.end(begin('s', 0, { traceId: 'f'.repeat(32) }, {}));
  await sendLastSpans(20_000);`;

const NOWHERE = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://127.0.0.1:1', OTEL_EXPORTER_OTLP_TIMEOUT: '100' };

it.each([
  [{}, /'service.name': 'circlet'/],
  [{ OTEL_RESOURCE_ATTRIBUTES: 'service.name=mine' }, /'service.name': 'mine'/],
  [{ OTEL_SERVICE_NAME: 'mine' }, /'service.name': 'mine'/],
  [{ OTEL_TRACES_EXPORTER: 'none' }, /^$/],
  [{ OTEL_TRACES_EXPORTER: 'otpl' }, /there is no exporter/],
  [{ OTEL_TRACES_EXPORTER: 'otlp', OTEL_LOG_LEVEL: '', ...NOWHERE }, /check the collector/],
])('a process with %j prints %s', { timeout: 30_000 }, async (env, printed) => {
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--import', '../../register.mjs', '--input-type=module', '--eval', ONE_SPAN],
    { cwd: import.meta.dirname, env: { OTEL_TRACES_EXPORTER: 'console', ...env } },
  );
  expect(stdout).toMatch(printed);
});

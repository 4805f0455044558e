import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import manifest from '../package.json' with { type: 'json' };

const TWO_LINES = `
  import { createLogger } from './log.ts';
  import { requestSpan } from './traces/tracing.ts';
  const logger = createLogger({ role: 'test', level: 'info' });
  await requestSpan.run({ traceId: 't', spanId: 's' }, () => Promise.resolve().then(() => logger.info('within')));
  logger.info('outside');`;

it('only the first log line carries the version, and only lines logged for a sampled request carry its trace id', {
  timeout: 30_000,
}, () => {
  const printed = execFileSync(process.execPath, ['--input-type=module', '--eval', TWO_LINES], {
    cwd: import.meta.dirname,
    encoding: 'utf8',
  });
  expect(printed).toContain(
    `"role":"test","version":"${manifest.version}","traceId":"t","spanId":"s","msg":"within"`,
  );
  expect(printed).toContain('"role":"test","msg":"outside"');
});

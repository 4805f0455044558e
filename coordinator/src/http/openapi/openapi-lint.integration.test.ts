import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { testApp } from '../../../testing/app.ts';

const REDOCLY = fileURLToPath(new URL('../../../../node_modules/@redocly/cli/bin/cli.js', import.meta.url));

it('/openapi.json passes "redocly lint" with the recommended rules', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'circlet-openapi-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, 'openapi.json'), await (await testApp().app.request('/openapi.json')).text());
  const { status, stdout } = spawnSync(process.execPath, [REDOCLY, 'lint', '--format=json', 'openapi.json'], {
    cwd,
    env: { REDOCLY_TELEMETRY: 'off', REDOCLY_SUPPRESS_UPDATE_NOTICE: 'true' },
    encoding: 'utf8',
  });
  const { problems } = JSON.parse(stdout) as {
    readonly problems: readonly { ruleId: string; location: readonly { pointer: string }[] }[];
  };
  // One warning is expected: routes without credentials or input have no 4xx response.
  const isExpected = (line: string) => /^operation-4xx-response #\/paths\/~1(healthz|openapi)/.test(line);
  const lines = problems.map(({ ruleId, location }) => `${ruleId} ${location[0]?.pointer}`);
  expect(status).toBe(0);
  expect(lines.filter((line) => !isExpected(line))).toEqual([]);
});

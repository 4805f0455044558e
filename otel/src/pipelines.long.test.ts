import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';

/** Sends 1,000 requests in one packet to a server that allows 10, and prints how many its runtime has parsed. */
const PROGRAM = `
  import { createServer } from 'node:http';
  import { connect } from 'node:net';
  import { DEFAULT_PIPELINE_BOUNDS, Pipelines } from ${JSON.stringify(new URL('./pipelines.ts', import.meta.url).href)};
  const { add } = new Pipelines({ serve() {}, bounds: { ...DEFAULT_PIPELINE_BOUNDS, requestsMax: 10 } });
  let parsed = 0;
  const server = createServer(add).on('request', () => parsed++).listen(0, '127.0.0.1', () =>
    connect(server.address().port, '127.0.0.1')
      .on('error', ({ code }) => code === 'ECONNRESET' || console.log(code))
      .on('close', () => server.close(() => console.log(String(parsed))))
      .resume()
      .write('GET / HTTP/1.1\\r\\nHost: x\\r\\n\\r\\n'.repeat(1000)));`;

it.for([
  ['Node', process.execPath, '--eval'],
  ['Deno', findProgram('deno'), 'eval'],
  ['Bun', findProgram('bun-1.5.0'), '--eval'],
] as const)(
  '%s parses no request behind the one that exceeds a bound',
  async ([name, program, evaluate], { skip }) => {
    const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1' };
    const run = promisify(execFile)(program ?? skip(`${name} is not installed`), [evaluate, PROGRAM], {
      env,
    });
    expect((await run).stdout).toBe('11\n');
  },
);

import { connect } from '@circlet/client/index.ts';
import { type Job, work } from '../jobs.ts';

/** A worker for a test to kill. It prints the first job that it takes, and never finishes it. */
const [url = '', bucket = ''] = process.argv.slice(2);
const run = (body: unknown) => new Promise<void>(() => void process.stdout.write(JSON.stringify(body)));
await work(connect({ url }).atomic<Job<unknown>>(bucket), run, new AbortController().signal, {
  leaseMs: 1_000,
});

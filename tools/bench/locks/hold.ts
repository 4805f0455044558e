import { createInterface } from 'node:readline';
import { connect } from '@circlet/client/index.ts';

/** The JavaScript holder of main.ts. */
const [url = '', bucket = '', count] = process.argv.slice(2);
const keys = connect({ url }).atomic(bucket);
const locks = await Promise.all(Array.from({ length: Number(count) }, (_, i) => keys.lock(String(i))));
for await (const _ of createInterface(process.stdin))
  process.stdout.write(`${locks.filter(({ signal }) => signal.aborted).length}\n`);
await Promise.all(locks.map((lock) => lock.release()));

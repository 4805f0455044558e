import { EventEmitter, once } from 'node:events';
import { connect } from 'circlet/client';
import { startCluster } from 'circlet/testing';
import { follow, type Job, work } from './worker.ts';

/** `npm run example:leader`: the leader follows a flag, and a standby takes over when it stops. */
const say = (what: string, result: string) => process.stdout.write(`${what.padEnd(44)}${result}\n`);

await using cluster = await startCluster();
const jobs = new EventEmitter<{ job: [string, Job] }>();

function start(name: string): () => Promise<void> {
  const stop = new AbortController();
  const done = work(
    connect({ url: cluster.url }),
    `${name}:8080`,
    (job) => jobs.emit('job', name, job),
    stop.signal,
  );
  return async () => {
    stop.abort();
    await done;
  };
}

/** Describes the next job that differs from the one before. */
let last = '';
async function nextChange(): Promise<string> {
  for (;;) {
    const [name, { format }] = (await once(jobs, 'job')) as [string, Job];
    const text = `${name} writes ${format}`;
    if (text === last) continue;
    last = text;
    return text;
  }
}

const leaders = follow(connect({ url: cluster.url }));
const nextLeader = async () => (await leaders.next()).value ?? 'no leader';

const stopAda = start('ada');
say('Ada starts, and becomes the leader.', await nextChange());
say('A follower looks for the leader.', await nextLeader());

const stopBob = start('bob');
await connect({ url: cluster.url }).atomic('flags').set('reports/pdf', true);
say('Bob stands by. The flag is turned on.', await nextChange());

await stopAda();
say('Ada stops, and Bob takes over.', await nextChange());
say('The follower hears of it.', await nextLeader());

await stopBob();
say('Bob stops too.', await nextLeader());

import { Hono } from 'hono';
import type { BucketReader } from '../../service/buckets/buckets.ts';
import type { AdminPort } from '../../service/port.ts';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import { BackupHandler } from './backups.ts';
import { ChangeHandler } from './changes.ts';
import { HintHandler } from './hints.ts';

export function changeRoutes(port: AdminPort, buckets: BucketReader): Resource {
  const changes = new ChangeHandler(port, buckets);
  const move = endpoint('move', () => changes.move());
  const plan = endpoint('plan', (request) => changes.plan(request));
  const cancel = endpoint('cancel', (request) => changes.cancel(request));
  const commit = endpoint('commit', (request) => changes.commit(request));
  return new Hono<Env>().get('/', move).post('/', plan).delete('/', cancel).post('/*', commit);
}

export function hintRoutes(port: AdminPort): Resource {
  const hints = new HintHandler(port);
  const list = endpoint('hints', () => hints.list());
  const preview = endpoint('showLoss', (request) => hints.preview(request));
  const discard = endpoint('lose', (request) => hints.discard(request));
  return new Hono<Env>().get('/', list).post('/losses', preview).post('/losses/*', discard);
}

export function backupRoutes(port: AdminPort): Resource {
  const backups = new BackupHandler(port);
  const list = endpoint('backups', () => backups.list());
  const begin = endpoint('backUp', (request) => backups.begin(request));
  const ofCluster = endpoint('clusterBackups', () => backups.listOfCluster());
  return new Hono<Env>().get('/backups', list).post('/backups/*', begin).get('/cluster-backups', ofCluster);
}

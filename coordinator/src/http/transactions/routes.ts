import { Hono } from 'hono';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import type { Parts } from '../parts.ts';
import { TransactionHandler } from './transactions.ts';

export function transactionRoutes(parts: Parts): Resource {
  const transactions = new TransactionHandler({ ...parts, service: parts.transactionService });
  const commit = endpoint('transaction', (request) => transactions.commit(request));
  const snapshot = endpoint('snapshot', (request) => transactions.snapshot(request));
  return new Hono<Env>().post('/transaction', commit).post('/snapshot', snapshot);
}

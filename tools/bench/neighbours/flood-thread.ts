// Sends one flood from a thread of its own, so that its responses do not delay those of the quiet application.

import { setTimeout } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { must } from '@circlet/shared/assert.ts';
import { type BenchResponse, Client } from '../runner/load.ts';
import { FLOODS } from './floods.ts';

export interface FloodOrder {
  readonly name: string;
  readonly urls: readonly string[];
  readonly seconds: number;
}

/** Only operations that succeed within the flood's time count. */
export interface FloodResult {
  readonly perSecond: number;
  /** The responses other than successes and 429. */
  readonly errors: number;
}

const RETRY_AFTER_MS = 1_000;
const JSON_BODY = { 'content-type': 'application/json' };

function operationsIn(path: string, { status, body }: BenchResponse): number {
  if (status >= 400) return 0;
  return path === '/v1/batch' ? body.toString('latin1').split('"status":204').length - 1 : 1;
}

const { name, urls, seconds } = workerData as FloodOrder;
const { clients, next } = must(FLOODS[name], 'the flood exists');
const http = new Client(urls, clients);
const endMs = performance.now() + 1_000 * seconds;
let [operations, errors] = [0, 0];

async function repeat(client: number): Promise<void> {
  while (performance.now() < endMs) {
    const [method, path, body] = next();
    const response = await http.request(client, method, path, body, method === 'PUT' ? {} : JSON_BODY);
    if (performance.now() < endMs) operations += operationsIn(path, response);
    if (response.status < 400) continue;
    if (response.status !== 429) errors++;
    await setTimeout(RETRY_AFTER_MS);
  }
}

await Promise.all(Array.from({ length: clients }, (_, client) => repeat(client)));
await http.close();
parentPort?.postMessage({ perSecond: operations / seconds, errors } satisfies FloodResult, []);

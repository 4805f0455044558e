import { TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX, TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import * as z from 'zod';

/** Keys in one page of a listing. */
export const KEYS_DEFAULT = 1_000;
export const KEYS_MAX = 10_000;

/** The query parameters of object calls, batches and listings. The valid quorums depend on N. */
export function querySchemas(replicas: number) {
  const numbers = Array.from({ length: replicas }, (_, i) => `${i + 1}`);
  const count = (what: string) =>
    z
      .enum(['quorum', 'all', 'one', ...numbers])
      .optional()
      .describe(`${what} \`quorum\` is a majority of N = ${replicas}.`);
  const batch = z.strictObject({
    r: count('Replies needed to read. Default `quorum`; named, it never gives way to fewer.'),
    w: count('Durable copies needed to write. Default `quorum`.'),
    pr: count('How many of the replies have to come from owners of the key. Default none.'),
    pw: count('How many of the copies have to be on owners of the key. Default none.'),
    timeout: z
      .string()
      .regex(/^[1-9][0-9]{0,8}$/)
      .transform(Number)
      .pipe(z.int().min(TIMEOUT_MS_MIN).max(TIMEOUT_MS_MAX))
      .optional()
      .describe(`Milliseconds. Default ${TIMEOUT_MS_DEFAULT}.`),
    sloppy: z
      .enum(['true', 'false'])
      .optional()
      .describe('Whether a node may stand in for an owner that cannot be reached. Default true.'),
  });
  const object = batch.extend({
    explain: z.enum(['1']).optional().describe('The answer says in `Circlet-Explain` how it came about.'),
    returnvalue: z.enum(['1']).optional().describe('A put answers like a get.'),
  });
  const list = z.strictObject({
    prefix: z.string().optional().describe('Only keys that begin with this.'),
    cursor: z.string().optional().describe('Goes on where a page ended that had this `cursor`.'),
    limit: z
      .string()
      .regex(/^[1-9][0-9]{0,5}$/)
      .transform(Number)
      .pipe(z.int().min(1).max(KEYS_MAX))
      .optional()
      .describe(`Keys in a page. Default ${KEYS_DEFAULT}, at most ${KEYS_MAX}.`),
    values: z.enum(['0', '1']).optional().describe('Whether the values come along.'),
    r: count('Owners of each key that are asked. Default `one`.'),
    timeout: batch.shape.timeout,
  });
  return { batch, object, list };
}

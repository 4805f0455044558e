import { parseAccept } from 'hono/utils/accept';

/**
 * Returns whether the client wants siblings as JSON: `Accept` lists JSON, and does not weight
 * `multipart/mixed` higher. Hono's `accepts` would settle a tie by the order in the header.
 */
export function prefersJson(accept = ''): boolean {
  const ranges = parseAccept(accept.toLowerCase());
  const weightOf = (type: string): number => ranges.find((range) => range.type === type)?.q ?? 0;
  const json = weightOf('application/json');
  return json > 0 && json >= weightOf('multipart/mixed');
}

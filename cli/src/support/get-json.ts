import { CircletError, type RawClient } from '@circlet/client/index.ts';
import { jsonOf } from '@circlet/client/responses.ts';
import type { Shape } from '@circlet/client/shape.ts';

/** Gets a route that a command can do without, so a failed request is returned rather than thrown. */
export async function getJson<T>(
  client: RawClient,
  path: string,
  shape: Shape,
  headers: Readonly<Record<string, string>> = {},
): Promise<T | CircletError> {
  try {
    return jsonOf(await client.request({ path, headers }), shape) as T;
  } catch (error) {
    if (error instanceof CircletError) return error;
    throw error;
  }
}

import { DEV_HEADER } from '@circlet/shared/api/dev.ts';
import type { Circlet } from '@circlet/client/index.ts';

const headers = { [DEV_HEADER]: '1' };

/** Reads a route under `/dev`, which only `circlet dev` serves. */
export async function readDev<T>(circlet: Circlet, path: string, signal: AbortSignal): Promise<T> {
  const { body } = await circlet.raw.request({ path: `/dev${path}`, headers, signal });
  return JSON.parse(new TextDecoder().decode(body)) as T;
}

/** A join can take longer than the client's default timeout. */
export async function changeDev(
  circlet: Circlet,
  method: 'POST' | 'DELETE',
  path: string,
  signal: AbortSignal,
): Promise<void> {
  await circlet.raw.request({ method, path: `/dev${path}`, headers, signal, timeoutMs: 20_000 });
}

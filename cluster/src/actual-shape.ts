/** The actual shape of a running cluster. On existing data it may differ from the command-line flags. */
export interface ActualShape {
  readonly replicas: number;
  readonly vnodes: number;
  readonly members: readonly { readonly name: string; readonly zone: string }[];
}

/**
 * Fetches the shape from the coordinator on `port`. Returns undefined if the coordinator does not respond,
 * has no topology yet, or requires a token.
 */
export async function fetchActualShape(port: number): Promise<ActualShape | undefined> {
  const url = `http://127.0.0.1:${port}/v1/cluster`;
  const [summary, listed] = await Promise.all([
    fetchJson<{ readonly replicas: number; readonly partitions: number }>(url),
    fetchJson<{ readonly nodes: ActualShape['members'] }>(`${url}/nodes`),
  ]);
  return (
    summary && listed && { replicas: summary.replicas, vnodes: summary.partitions, members: listed.nodes }
  );
}

/** A frozen pod accepts connections and never responds. */
const TIMEOUT_MS = 2_000;

/**
 * Fetches a JSON body. Returns undefined if the request fails or, unless `status` is 'any', is not 2xx:
 * callers poll pods that are starting or dead.
 */
export async function fetchJson<T>(url: string, status: 'ok' | 'any' = 'ok'): Promise<T | undefined> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const body = (await response.json()) as T;
    return response.ok || status === 'any' ? body : undefined;
  } catch {
    return undefined;
  }
}

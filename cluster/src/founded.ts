/** What a running cluster consists of. On existing data that may differ from what it was started with. */
export interface Founded {
  readonly replicas: number;
  readonly vnodes: number;
  readonly members: readonly { readonly name: string; readonly zone: string }[];
}

/** As the coordinator on this port tells it. Undefined when it does not answer, does not know yet, or wants a token. */
export async function foundedAt(port: number): Promise<Founded | undefined> {
  const url = `http://127.0.0.1:${port}/v1/cluster`;
  const [summary, listed] = await Promise.all([
    jsonAt<{ readonly replicas: number; readonly partitions: number }>(url),
    jsonAt<{ readonly nodes: Founded['members'] }>(`${url}/nodes`),
  ]);
  return (
    summary && listed && { replicas: summary.replicas, vnodes: summary.partitions, members: listed.nodes }
  );
}

/** A pod that is frozen never answers. */
const ANSWER_MS = 2_000;

/** The body of an answer with such a status. Undefined for any other, and for none: callers poll pods that are starting or dead. */
export async function jsonAt<T>(url: string, status: 'ok' | 'any' = 'ok'): Promise<T | undefined> {
  try {
    const answer = await fetch(url, { signal: AbortSignal.timeout(ANSWER_MS) });
    const body = (await answer.json()) as T;
    return answer.ok || status === 'any' ? body : undefined;
  } catch {
    return undefined;
  }
}

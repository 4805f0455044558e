import { setTimeout as sleep } from 'node:timers/promises';

/** A new pod announces itself about once a second. */
const WITHIN_MS = 5_000;
const POLL_MS = 100;

/**
 * Waits until the members have heard of a new pod, so that a `circlet cluster plan join` right after
 * `add-storage` is not refused. It gives up silently: if the plan fails for another reason, that command
 * reports why.
 */
export async function untilJoinable(adminPort: number, name: string): Promise<void> {
  const signal = AbortSignal.timeout(WITHIN_MS);
  const request = {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ verb: 'join', names: [name] }),
    signal,
  };
  while (!signal.aborted) {
    const response = await fetch(`http://127.0.0.1:${adminPort}/v1/changes`, request).catch(() => undefined);
    await response?.body?.cancel();
    if (response?.status !== 409) return;
    await sleep(POLL_MS);
  }
}

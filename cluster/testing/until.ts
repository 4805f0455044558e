/**
 * Polls until the condition holds. An exception counts as "not yet", and the timeout error quotes the last
 * one.
 */
export async function until(
  description: string,
  holds: () => Promise<boolean>,
  withinMs = 30_000,
): Promise<void> {
  const deadline = performance.now() + withinMs;
  let last = '';
  while (performance.now() < deadline) {
    try {
      if (await holds()) return;
    } catch (error) {
      last = ` (${String(error)})`;
    }
    await new Promise((wake) => setTimeout(wake, 50));
  }
  throw new Error(`not within ${withinMs} ms: ${description}${last}`);
}

/** Repeats a call until it no longer rejects. */
export async function untilSucceeds(
  description: string,
  call: () => Promise<unknown>,
  withinMs?: number,
): Promise<void> {
  await until(description, () => call().then(() => true), withinMs);
}

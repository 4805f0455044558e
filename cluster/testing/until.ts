/** Polls until the condition holds; the error of the last try is the reason given when it never does. */
export async function until(what: string, holds: () => Promise<boolean>, withinMs = 30_000): Promise<void> {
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
  throw new Error(`not within ${withinMs} ms: ${what}${last}`);
}

/** Repeats a call until it no longer rejects. */
export async function untilSucceeds(
  what: string,
  call: () => Promise<unknown>,
  withinMs?: number,
): Promise<void> {
  await until(what, () => call().then(() => true), withinMs);
}

/** How the SDK sends its last spans, if there is one: apart from it, because a process without traces does not load it. */
let shutdown: (() => Promise<void>) | undefined;

export function whenStopping(send: () => Promise<void>): void {
  shutdown = send;
}

/** Sends what is left, for as long as `withinMs`. Never fails: whoever cannot be reached must not keep a pod from stopping. */
export async function sendLastSpans(withinMs: number): Promise<void> {
  const sending = shutdown?.().catch(() => undefined);
  shutdown = undefined;
  if (sending === undefined) return;
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, withinMs);
  });
  await Promise.race([sending, late]);
  clearTimeout(timer);
}

import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { formatFromNow } from './format.ts';

/** Returns the time in milliseconds, and renders the component again every second. */
export function useNow(): number {
  const [, setTicks] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTicks((count) => count + 1), 1_000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}

/** "in 80 seconds" or "2 hours ago", which keeps up with the clock. */
export function FromNow({ time }: { readonly time: string | number }): VNode {
  useNow();
  return <>{formatFromNow(time)}</>;
}

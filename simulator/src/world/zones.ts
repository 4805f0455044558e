export const COORDINATOR_NAMES: readonly string[] = ['p', 'q', 'r', 's', 't', 'u'];

/** Nodes take the zones in turn, and so do coordinators: n1 and p are in z1. */
export function zoneOf(pod: string, zones = 1): string {
  const place = COORDINATOR_NAMES.includes(pod) ? COORDINATOR_NAMES.indexOf(pod) : Number(pod.slice(1)) - 1;
  return zones === 1 || Number.isNaN(place) ? 'default' : `z${(place % zones) + 1}`;
}

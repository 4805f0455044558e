import { decodeBody } from '@circlet/coordinator/core/request/body.ts';
import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasExpired, registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { asOf } from '@circlet/shared/causality/expiry.ts';
import { type KeyState, liveSiblings } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { splitKey } from '@circlet/shared/ring/key.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import { FILLER_BUCKET } from '../world/disks/filler.ts';
import type { World } from '../world/world.ts';

/**
 * Compares a node's counts with a recount that decodes every row in full. Returns the difference, if any. An expired
 * key leaves the counts a little late, so callers poll.
 */
export function miscountOf(world: World, node: string): string | undefined {
  if (!world.isRunning(node)) return undefined;
  const components = world.node(node)['components'];
  const { ring, summary } = components;
  const page = ring && summary?.usage.page('', ring, node, summary.trees);
  if (ring === undefined || page?.isKnown !== true) return `${node} has not counted its keys`;
  const recount = new Map<string, { name: string; keys: number; bytes: number }>();
  for (const entry of world.store(node).scan('rows', undefined, 2 ** 31)) {
    // The counts keep what a corrupt row held until it is replaced.
    if (entry.kind === 'corrupt') return undefined;
    const state = stateOf(decodeRow(entry.value));
    const nowMs = world.wallMs(node);
    const bytes = isAtomicKey(entry.at.key)
      ? atomicBytes(state, ring.topology.generation, nowMs)
      : ordinaryBytes(state, nowMs);
    const name = latin1(splitKey(entry.at.key).bucket);
    if (bytes === undefined || name.startsWith('\0')) continue;
    const count = recount.get(name) ?? { name, keys: 0, bytes: 0 };
    recount.set(name, { name, keys: count.keys + 1, bytes: count.bytes + bytes });
  }
  const has = JSON.stringify([...recount.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1)));
  const counts = JSON.stringify(page.buckets.filter(({ name }) => name !== FILLER_BUCKET));
  return has === counts ? undefined : `${node} counts ${counts}, but has ${has}`;
}

/** An expired sibling counts for as long as the key has a live one. */
function ordinaryBytes(state: KeyState, nowMs: number): number | undefined {
  if (liveSiblings(asOf(state, nowMs)).length === 0) return undefined;
  return liveSiblings(state).reduce((sum, { body }) => sum + decodeBody(body).value.length, 0);
}

function atomicBytes(state: KeyState, generation: string, nowMs: number): number | undefined {
  const value = valueOf(registerOf(state, generation));
  return value.content === undefined || hasExpired(value, nowMs)
    ? undefined
    : decodeBody(value.content.body).value.length;
}

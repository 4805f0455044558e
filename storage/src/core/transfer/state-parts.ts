import { WRITE_ID_BYTES } from '@circlet/shared/causality/key-state.ts';
import { dotsBytes, partsOf } from '@circlet/shared/causality/parts.ts';
import { singleAttemptIn, idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { STATE_PART_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { type Row, stateOf } from '../store/row.ts';

/** Encodes a row for another node: whole, or in parts that are each a valid state (rule 3). */
export function partsOfRow(key: FullKey, row: Row): readonly WireStatePart[] {
  const state = stateOf(row);
  const singleAttempt = new Set(idsInMask(state, row.singleAttempt));
  return partsOf(state, STATE_PART_BYTES_MAX).map((each, part, { length: parts }) => ({
    key,
    digest: row.digest,
    part,
    parts,
    singleAttempt: singleAttemptIn(each.state, singleAttempt),
    requires: each.requires,
    state: parts === 1 ? row.state : encodeState(each.state),
  }));
}

interface Page {
  readonly page: number;
  readonly pages: number;
  readonly entries: readonly WireStatePart[];
}

/** Groups parts into pages that each fit a frame. Returns at least one page, which may be empty. */
export function paginate(entries: readonly WireStatePart[]): readonly Page[] {
  const frames: WireStatePart[][] = [[]];
  let bytes = 0;
  for (const entry of entries) {
    const more = partBytes(entry);
    bytes += more;
    if (bytes > STATE_PART_BYTES_MAX && frames.at(-1)?.length !== 0) {
      frames.push([]);
      bytes = more;
    }
    frames.at(-1)?.push(entry);
  }
  return frames.map((frame, page) => ({ page, pages: frames.length, entries: frame }));
}

export function partBytes({ state, key, singleAttempt, requires }: WireStatePart): number {
  return state.length + key.length + singleAttempt.length * WRITE_ID_BYTES + dotsBytes(requires);
}

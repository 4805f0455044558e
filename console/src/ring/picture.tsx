import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { plural } from '../ui/format.ts';
import { nodeColor } from '../ui/node-color.ts';
import { pointAt, sector, turnAt } from './geometry.ts';
import { type Arrival, compareNames, formatShare, type Owners, type Slot, slotsByNode } from './ownership.ts';

const HALF = 200;
const OUTER = 172;
const INNER = 106;
const BAND_GAP = 2;
/** With more nodes, a band for each would be too thin to see. */
const NODE_BANDS_MAX = 8;

interface PictureProps {
  readonly owners: Owners;
  /** Marked outside the bands. */
  readonly arrivals: readonly Arrival[];
  /** The vnodes that lack a quorum, marked inside the bands. */
  readonly unavailable: readonly number[];
  /** The nodes whose bands are grey. */
  readonly down: readonly string[];
  /** The node whose slots stand out. */
  readonly node: string | undefined;
  /** Where a key is. */
  readonly place: { readonly turn: number; readonly vnode: number } | undefined;
}

/** The ring, with one band for each node, or in a large cluster for each slot. The pointer or the arrow keys choose a vnode, whose owners it names. */
export function Picture({ owners, arrivals, unavailable, down, node, place }: PictureProps): VNode {
  const count = owners.length;
  const [pointed, point] = useState<number>();
  const vnode = pointed ?? place?.vnode;
  const slots = useMemo(() => slotsByNode(owners), [owners]);
  const bands = useMemo(() => bandsOf(slots, owners), [slots, owners]);
  const marks = useMemo(
    () =>
      [...Map.groupBy(arrivals, ({ to }) => to)].map(([name, own]) => ({
        name,
        d: own
          .map((each) => sector(each.vnode / count, (each.vnode + 1) / count, OUTER + 5, OUTER + 12))
          .join(''),
      })),
    [arrivals, count],
  );
  const onPointer = ({ currentTarget, clientX, clientY }: PointerEvent): void => {
    const { left, top, width, height } = (currentTarget as Element).getBoundingClientRect();
    const [x, y] = [clientX - left - width / 2, clientY - top - height / 2];
    const isOnRing = (Math.hypot(x, y) / width) * 2 * HALF >= INNER;
    point(isOnRing ? Math.floor(turnAt(x, y) * count) : undefined);
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const leap = Math.ceil(count / 16);
    const steps: Record<string, number> = {
      ArrowRight: 1,
      ArrowUp: 1,
      ArrowLeft: -1,
      ArrowDown: -1,
      PageUp: leap,
      PageDown: -leap,
      Home: -(vnode ?? 0),
      End: count - 1 - (vnode ?? 0),
    };
    const step = steps[event.key];
    if (step === undefined) return;
    event.preventDefault();
    point((last) => ((last ?? place?.vnode ?? 0) + step + count) % count);
  };
  const ownersOf = (at: number): string[] => [
    ...(owners[at] ?? []),
    ...arrivals
      .filter((each) => each.vnode === at && !owners[at]?.includes(each.to))
      .map(({ to }) => `→ ${to}`),
  ];
  const caption = (): string[] => {
    if (vnode !== undefined && (pointed !== undefined || node === undefined))
      return [`vnode ${vnode}`, ...ownersOf(vnode)];
    if (node === undefined)
      return slots.size === owners[0]?.length
        ? [plural(count, 'vnode'), 'every node owns', 'all of them']
        : [plural(count, 'vnode'), `${plural(owners[0]?.length ?? 0, 'owner')} each`];
    const owned = slots.get(node)?.length ?? 0;
    return [plural(owned, 'vnode'), node, `holds ${formatShare(owned, count)} of all keys`];
  };
  const isFaded = (name: string): boolean => node !== undefined && name !== node;
  return (
    <div
      class="ring-picture"
      role="slider"
      tabIndex={0}
      aria-label="Vnode"
      aria-valuemin={0}
      aria-valuemax={count - 1}
      aria-valuenow={vnode ?? 0}
      aria-valuetext={`vnode ${vnode ?? 0}: ${ownersOf(vnode ?? 0).join(', ')}`}
      onPointerMove={onPointer}
      onPointerDown={onPointer}
      onPointerLeave={({ pointerType }) => pointerType === 'mouse' && point(undefined)}
      onKeyDown={onKeyDown}
      onBlur={() => point(undefined)}
    >
      <svg viewBox={`${-HALF} ${-HALF} ${2 * HALF} ${2 * HALF}`} aria-hidden="true">
        {bands.map(({ name, d }) => (
          <path
            key={name}
            class={isFaded(name) ? 'band faded' : 'band'}
            d={d}
            style={{ fill: down.includes(name) ? 'var(--border-strong)' : nodeColor(name) }}
          />
        ))}
        {marks.map(({ name, d }) => (
          <path key={name} class={isFaded(name) ? 'arrival faded' : 'arrival'} d={d} />
        ))}
        {unavailable.length > 0 && (
          <path
            class="unavailable"
            d={unavailable.map((at) => sector(at / count, (at + 1) / count, INNER - 14, INNER - 4)).join('')}
          />
        )}
        {vnode !== undefined && (
          <path class="chosen" d={sector(vnode / count, (vnode + 1) / count, INNER - 2, OUTER + 2)} />
        )}
        {place && <Pin turn={place.turn} />}
        <Caption lines={caption()} />
      </svg>
    </div>
  );
}

/** Says what the bands of the picture mean. */
export function bandsHint(owners: Owners): string {
  return new Set(owners.flat()).size <= NODE_BANDS_MAX
    ? 'Each band is a node, and is filled at the vnodes that the node owns.'
    : 'Each spoke is a vnode, and each band one of its owners.';
}

function bandsOf(slots: ReadonlyMap<string, readonly Slot[]>, owners: Owners): { name: string; d: string }[] {
  const isByNode = slots.size <= NODE_BANDS_MAX;
  const width = (OUTER - INNER + BAND_GAP) / (isByNode ? slots.size : (owners[0]?.length ?? 1));
  return [...slots]
    .toSorted(([a], [b]) => compareNames(a, b))
    .map(([name, own], index) => {
      // Neighbouring vnodes become one sector, because the seams between sectors would show.
      const runs: { band: number; from: number; to: number }[] = [];
      for (const { vnode, slot } of own) {
        const [band, last] = [isByNode ? index : slot, runs.at(-1)];
        if (last?.band === band && last.to === vnode) last.to++;
        else runs.push({ band, from: vnode, to: vnode + 1 });
      }
      const sectors = runs.map(({ band, from, to }) => {
        const outer = OUTER - band * width;
        return sector(from / owners.length, to / owners.length, outer - width + BAND_GAP, outer);
      });
      return { name, d: sectors.join('') };
    });
}

function Pin({ turn }: { readonly turn: number }): VNode {
  const [cx, cy] = pointAt(turn, OUTER + 20);
  return (
    <g class="pin">
      <path d={`M${pointAt(turn, OUTER + 2).join(' ')}L${cx} ${cy}`} />
      <circle cx={cx} cy={cy} r={6} />
    </g>
  );
}

const LINE_HEIGHT = 17;
const LINE_CHARACTERS = 24;

function Caption({ lines }: { readonly lines: readonly string[] }): VNode {
  return (
    <>
      {lines.map((line, at) => (
        <text
          key={at}
          class={at === 0 ? 'title' : undefined}
          y={(at - lines.length / 2 + (at === 0 ? 0.6 : 0.9)) * LINE_HEIGHT}
        >
          {/* The end of a long name is what tells a node from the others. */}
          {line.length > LINE_CHARACTERS ? `…${line.slice(1 - LINE_CHARACTERS)}` : line}
        </text>
      ))}
    </>
  );
}

import type { ChangeStatus } from '@circlet/api/changes.ts';
import { formatDuration } from '../output/duration.ts';
import { formatBytes, formatCount } from '../output/human.ts';
import { type Column, formatTable } from '../output/table.ts';

type Receiver = ChangeStatus['nodes'][number];

/** How far each pod is that fetches what a move gives it. Time is passed in: nothing here waits. */
export interface Fill extends Receiver {
  readonly bytesPerSecond: number | undefined;
  readonly etaMs: number | undefined;
}

/** Pods come forward vnode by vnode, so less would jump. */
const WINDOW_MS = 20_000;

interface Sample {
  readonly atMs: number;
  readonly left: number;
  readonly bytes: number;
}

export class FillProgress {
  readonly #samples = new Map<string, Sample[]>();

  at(nowMs: number, { nodes, waitsFor }: ChangeStatus): Fill[] {
    return nodes.map((node) => {
      const speed = this.#speed(nowMs, node);
      // Nobody knows when somebody will be back.
      return { ...node, ...speed, etaMs: waitsFor.length === 0 ? speed.etaMs : undefined };
    });
  }

  #speed(nowMs: number, { name, left, bytes }: Receiver): Pick<Fill, 'bytesPerSecond' | 'etaMs'> {
    if (left === null || bytes === null) return { bytesPerSecond: undefined, etaMs: undefined };
    const samples = this.#samples.get(name) ?? [];
    const last = samples.at(-1);
    // It began a new life, or a new move: what it said before is no beginning of this.
    if (last !== undefined && (bytes < last.bytes || left > last.left)) samples.length = 0;
    samples.push({ atMs: nowMs, left, bytes });
    while ((samples[1]?.atMs ?? nowMs) <= nowMs - WINDOW_MS) samples.shift();
    this.#samples.set(name, samples);
    const [first] = samples;
    const ms = first === undefined ? 0 : nowMs - first.atMs;
    if (first === undefined || ms <= 0) return { bytesPerSecond: undefined, etaMs: undefined };
    const done = first.left - left;
    return {
      bytesPerSecond: ((bytes - first.bytes) / ms) * 1_000,
      etaMs: done > 0 ? (left / done) * ms : undefined,
    };
  }
}

export function fillTable(move: ChangeStatus, fills: readonly Fill[]): string {
  const { epoch, phase } = move;
  const below = remarksOn(move).map((line) => `${line}\n`);
  return `epoch ${epoch}  ${phase ?? 'nothing moves'}\n${formatTable(COLUMNS, fills)}${below.join('')}`;
}

/** What figures do not say that stand still, or are about to begin again. */
function remarksOn({ phase, waitsFor, full, later }: ChangeStatus): string[] {
  const remarks: string[] = [];
  const wayBack = phase === 'filling' ? ', or cancel the change' : '';
  if (waitsFor.length > 0)
    remarks.push(`waits for ${waitsFor.join(', ')}: start what is down, or replace it${wayBack}`);
  if (full.length > 0)
    remarks.push(`no room on the disk of ${full.join(', ')}: it goes on when there is some`);
  if (later > 0) remarks.push(`${formatCount(later)} more vnodes follow when these are done`);
  return remarks;
}

/** `n4  filling  120/171  70%  12.3 MiB  4.1 MiB/s  ETA 12s`, a line for each pod. */
export function fillLines(move: ChangeStatus, fills: readonly Fill[]): string[] {
  const { phase } = move;
  const lines = fills.map((fill) =>
    [
      fill.name,
      phase ?? '-',
      doneOf(fill),
      percentOf(fill),
      bytesOf(fill),
      rateOf(fill),
      `ETA ${etaOf(fill)}`,
    ].join('  '),
  );
  return [...lines, ...remarksOn(move)];
}

const COLUMNS: readonly Column<Fill>[] = [
  { title: 'NAME', value: ({ name }) => name },
  { title: 'STATUS', value: ({ status }) => status },
  { title: 'DONE/OF', value: doneOf, align: 'right' },
  { title: '%', value: percentOf, align: 'right' },
  { title: 'BYTES', value: bytesOf, align: 'right' },
  { title: 'RATE', value: rateOf, align: 'right' },
  { title: 'ETA', value: etaOf, align: 'right' },
];

function doneOf({ left, of }: Fill): string {
  return left === null || of === null ? '-' : `${formatCount(of - left)}/${formatCount(of)}`;
}

function percentOf({ left, of }: Fill): string {
  if (left === null || of === null) return '-';
  return of === 0 ? '100%' : `${Math.floor(((of - left) / of) * 100)}%`;
}

function bytesOf({ bytes }: Fill): string {
  return bytes === null ? '-' : formatBytes(bytes);
}

function rateOf({ bytesPerSecond }: Fill): string {
  return bytesPerSecond === undefined ? '-' : `${formatBytes(Math.round(bytesPerSecond))}/s`;
}

function etaOf({ left, etaMs }: Fill): string {
  if (left === 0) return '0s';
  return etaMs === undefined ? '-' : formatDuration(etaMs);
}

import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureGaps } from '../../peers/gap.ts';
import { TIMELINE } from '../../peers/outage.ts';
import { Samples } from '../../runner/rounds.ts';
import { medianOf, rounded, roundsOf, withRange } from '../cells.ts';
import { type Line, lineChart, ticksUpTo } from '../chart.ts';
import type { Section } from '../section.ts';

/** The title of a row, its process and its client. */
const ROWS = [
  ["Circlet's node", 'circlet node', 'default'],
  ["Circlet's node, with atomic keys", 'circlet node', 'atomic'],
  ["Circlet's coordinator", 'circlet coordinator', 'default'],
  ["Circlet's NATS server", 'circlet NATS server', 'default'],
  ["etcd's leader", 'etcd leader', 'impatient'],
  ["etcd's follower", 'etcd follower', 'impatient'],
] as const;

const slowestBefore = (timeline: readonly number[]) =>
  // A write of the last step can still meet the fault.
  Math.max(...timeline.slice(0, -TIMELINE.fromMs / TIMELINE.stepMs - 1));

export const failure: Section = {
  name: 'failure',

  async measure() {
    const { gaps, slowest, timelines } = await measureGaps({
      etcd: true,
      rate: 50,
      seconds: 2,
      warmUp: 3_000,
      rounds: 2,
    });
    return new Samples().include(gaps, 'gap ').include(slowest, 'slowest ').include(timelines, 'timeline ');
  },

  tables: (samples) => ({
    failure: markdownTable(
      ['Process', 'Healthy', 'Killed: slowest write', 'Gap', 'Frozen: slowest write', 'Gap'],
      ROWS.map(([title, victim, client]) => [
        title,
        rounded(slowestBefore(roundsOf(samples, `timeline ${victim} frozen, ${client} client`))),
        ...['killed', 'frozen'].flatMap((fault) => {
          const name = `${victim} ${fault}, ${client} client`;
          return [withRange(roundsOf(samples, `slowest ${name}`)), rounded(medianOf(samples, `gap ${name}`))];
        }),
      ]),
    ),
  }),

  chart(samples) {
    const lineOf = (label: string, name: string, colour: Line['colour']): Line => ({
      label,
      colour,
      points: roundsOf(samples, `timeline ${name}`).map((ms, step) => [
        (TIMELINE.fromMs + TIMELINE.stepMs * step) / 1_000,
        ms,
      ]),
    });
    const lines = [
      lineOf("etcd's leader", 'etcd leader frozen, impatient client', 'amber'),
      lineOf("etcd's follower", 'etcd follower frozen, impatient client', 'green'),
      lineOf("Circlet's node", 'circlet node frozen, default client', 'blue'),
    ];
    return lineChart(
      'Latency of writes while a storage process is frozen',
      { title: 'Seconds from the freeze until the write was sent', ticks: [-1, -0.5, 0, 0.5, 1, 1.5, 2] },
      {
        title: 'Slowest write, in ms',
        ticks: ticksUpTo(Math.max(...lines.flatMap(({ points }) => points.map(([, ms]) => ms)))),
      },
      lines,
    );
  },
};

/** Draws the charts of docs/performance.md. Their colours follow the reader's light or dark theme. */

const WIDTH = 760;
const STYLE = `
    svg { --page: #fff; --ink: #1f2328; --dim: #59636e; --grid: #d1d9e0; --blue: #0969da; --amber: #bc4c00; --green: #1a7f37; }
    @media (prefers-color-scheme: dark) {
      svg { --page: #0d1117; --ink: #f0f6fc; --dim: #9198a1; --grid: #3d444d; --blue: #58a6ff; --amber: #f0883e; --green: #3fb950; }
    }
    text { font: 13px system-ui, sans-serif; fill: var(--ink); }
    .title { font-size: 15px; font-weight: 600; }
    .note { fill: var(--dim); }
    .page { fill: var(--page); }
    .grid { stroke: var(--grid); }
    .blue { color: var(--blue); }
    .amber { color: var(--amber); }
    .green { color: var(--green); }
    .dim { color: var(--dim); }
    .mark { fill: currentColor; }
    .line { fill: none; stroke: currentColor; stroke-width: 2; stroke-linejoin: round; }`;

export type Colour = 'blue' | 'amber' | 'green' | 'dim';

export interface Bar {
  readonly label: string;
  readonly value: number;
  /** Stands at the end of the bar. */
  readonly text: string;
  readonly colour: Colour;
}

export interface Line {
  readonly label: string;
  readonly colour: Colour;
  readonly points: readonly (readonly [x: number, y: number])[];
}

export interface Axis {
  readonly title: string;
  /** The first and the last are the ends of the axis. */
  readonly ticks: readonly number[];
}

/** Panels of horizontal bars, `columns` side by side. Each panel has its own scale, which starts at 0. */
export function barChart(
  title: string,
  panels: readonly { readonly title: string; readonly bars: readonly Bar[] }[],
  { columns, labelWidth, textWidth }: Readonly<Record<'columns' | 'labelWidth' | 'textWidth', number>>,
): string {
  const [margin, top, rowHeight] = [16, 60, 24];
  const panelWidth = (WIDTH - 2 * margin) / columns;
  const panelHeight = rowHeight * Math.max(...panels.map(({ bars }) => bars.length)) + 40;
  const shapes = panels.flatMap((panel, n) => {
    const [left, y] = [margin + panelWidth * (n % columns), top + panelHeight * Math.floor(n / columns)];
    const scale = (panelWidth - labelWidth - textWidth) / Math.max(...panel.bars.map(({ value }) => value));
    const bars = panel.bars.flatMap((bar, row) => {
      const [x, baseline, width] = [left + labelWidth, y + rowHeight * (row + 1), scale * bar.value];
      return [
        text(x - 8, baseline, bar.label, { anchor: 'end' }),
        `<rect class="mark ${bar.colour}" x="${px(x)}" y="${baseline - 13}" width="${px(width)}" height="17" rx="2"/>`,
        text(x + width + 6, baseline, bar.text),
      ];
    });
    return [text(left, y, panel.title, { style: 'note' }), ...bars];
  });
  return picture(title, top + panelHeight * Math.ceil(panels.length / columns) - 24, shapes);
}

export function lineChart(title: string, xAxis: Axis, yAxis: Axis, lines: readonly Line[]): string {
  const [left, right, top, bottom] = [64, WIDTH - 24, 76, 280];
  const [xOf, yOf] = [scaleOf(xAxis, left, right), scaleOf(yAxis, bottom, top)];
  const grid = [
    ...yAxis.ticks.flatMap((tick) => [
      `<path class="grid" d="M${left} ${px(yOf(tick))}H${right}"/>`,
      text(left - 8, yOf(tick) + 4, tick.toLocaleString('en-US'), { anchor: 'end', style: 'note' }),
    ]),
    ...xAxis.ticks.map((tick) =>
      text(xOf(tick), bottom + 20, `${tick}`, { anchor: 'middle', style: 'note' }),
    ),
    text(16, top - 18, yAxis.title, { style: 'note' }),
    text((left + right) / 2, bottom + 42, xAxis.title, { anchor: 'middle', style: 'note' }),
  ];
  const curves = lines.flatMap(({ label, colour, points }, n) => {
    const [x, y] = [right - 200, top + 20 * (n + 1)];
    const path = points.map(([atX, atY]) => `${px(xOf(atX))},${px(yOf(atY))}`).join(' ');
    return [
      `<polyline class="line ${colour}" points="${path}"/>`,
      `<rect class="page" x="${x - 6}" y="${y - 14}" width="206" height="20"/>`,
      `<path class="line ${colour}" d="M${x} ${y - 4}h24"/>`,
      text(x + 32, y, label),
    ];
  });
  return picture(title, bottom + 58, [...grid, ...curves]);
}

/** Returns at most six round numbers from 0 on, of which the last is at least `most`. */
export function ticksUpTo(most: number): readonly number[] {
  const power = 10 ** Math.floor(Math.log10(most / 5));
  const step = power * ([1, 2, 5].find((factor) => 5 * factor * power >= most) ?? 10);
  return Array.from({ length: Math.ceil(most / step) + 1 }, (_, n) => n * step);
}

function scaleOf({ ticks }: Axis, from: number, to: number): (value: number) => number {
  const [first = 0, last = 1] = [ticks[0], ticks.at(-1)];
  return (value) => from + ((to - from) * (value - first)) / (last - first);
}

const px = (position: number) => Number(position.toFixed(1));
const escaped = (words: string) => words.replaceAll('&', '&amp;').replaceAll('<', '&lt;');

function text(
  x: number,
  y: number,
  words: string,
  options: { anchor?: 'middle' | 'end'; style?: 'note' | 'title' } = {},
): string {
  const { anchor, style } = options;
  const attributes = `${style ? ` class="${style}"` : ''}${anchor ? ` text-anchor="${anchor}"` : ''}`;
  return `<text${attributes} x="${px(x)}" y="${px(y)}">${escaped(words)}</text>`;
}

function picture(title: string, height: number, shapes: readonly string[]): string {
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img">
  <title>${escaped(title)}</title>
  <style>${STYLE}
  </style>
  <rect class="page" width="${WIDTH}" height="${height}" rx="8"/>
  ${[text(16, 28, title, { style: 'title' }), ...shapes].join('\n  ')}
</svg>
`;
}

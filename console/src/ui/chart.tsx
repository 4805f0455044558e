import 'uplot/dist/uPlot.min.css';
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import UPlot from 'uplot';
import './chart.css';

export interface Series {
  readonly label: string;
  /** A CSS colour, which may use variables. */
  readonly color: string;
  readonly isDashed?: boolean;
  /** One value for each of the chart's times. Null leaves a gap. */
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly title: string;
  /** Seconds since the Unix epoch. */
  readonly times: readonly number[];
  readonly series: readonly Series[];
  readonly format: (value: number | null | undefined) => string;
}

const HEIGHT = 150;
const SPAN_SECONDS_MIN = 60;
const CLOCK = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' });

/** A line chart over time. Its legend gives the latest values, or those under the pointer, as text. */
export function Chart({ title, times, series, format }: ChartProps): VNode {
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot | undefined>(undefined);
  const [pointed, setPointed] = useState<number | null>(null);
  const isDark = useIsDark();
  // The first series is drawn last, so that it is on top where lines coincide.
  const drawn = series.toReversed();
  const data = [times, ...drawn.map(({ values }) => values)] as UPlot.AlignedData;
  useEffect(() => {
    const element = frame.current;
    if (element === null) return undefined;
    const chart = new UPlot(optionsOf(element, drawn, format, setPointed), data, element);
    const resizes = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    resizes.observe(element);
    plot.current = chart;
    return () => {
      resizes.disconnect();
      chart.destroy();
    };
  }, [isDark, series.map(({ label }) => label).join()]);
  useEffect(() => plot.current?.setData(data), [times, series]);
  return (
    <figure class="chart" aria-label={title}>
      <h3>{title}</h3>
      <div ref={frame} class="chart-frame" aria-hidden="true" />
      <dl>
        {series.map(({ label, color, isDashed, values }) => (
          <div key={label}>
            <dt>
              <span style={{ borderTop: `2px ${isDashed ? 'dashed' : 'solid'} ${color}` }} />
              {label}
            </dt>
            <dd>{format(values.at(pointed ?? -1))}</dd>
          </div>
        ))}
      </dl>
    </figure>
  );
}

function optionsOf(
  element: HTMLElement,
  series: readonly Series[],
  format: ChartProps['format'],
  onPoint: (index: number | null) => void,
): UPlot.Options {
  // A canvas knows no CSS variables, so the browser resolves them on the element.
  const resolved = (color: string): string => {
    element.style.color = color;
    return getComputedStyle(element).color;
  };
  const axis = {
    stroke: resolved('var(--muted)'),
    font: '11px system-ui, sans-serif',
    ticks: { show: false },
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)] },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const end = times[times.length - 1] ?? Date.now() / 1000;
          return [Math.min(times[0] ?? end, end - SPAN_SECONDS_MIN), end];
        },
      },
      y: { range: (_, __, highest) => [0, (highest || 1) * 1.1] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map((at) => CLOCK.format(at * 1000)),
      },
      {
        ...axis,
        size: 56,
        grid: { stroke: resolved('var(--border)'), width: 1 },
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...series.map(({ color, isDashed }) => ({
        stroke: resolved(color),
        width: 1.5,
        dash: isDashed ? [4, 3] : [],
        // A value between two gaps has no line, so every value gets a small point.
        points: { show: true, size: 2.5, width: 0, fill: resolved(color) },
      })),
    ],
  };
}

function useIsDark(): boolean {
  const [query] = useState(() => matchMedia('(prefers-color-scheme: dark)'));
  const [isDark, setIsDark] = useState(query.matches);
  useEffect(() => {
    const update = () => setIsDark(query.matches);
    query.addEventListener('change', update);
    return () => query.removeEventListener('change', update);
  }, []);
  return isDark;
}

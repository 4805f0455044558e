import { type Display, showLine } from '../../output/progress-display.ts';
import { stderrColumns, stderrIsTerminal } from '../../output/terminal.ts';
import { type Reading, Speed, progressLine } from './progress.ts';

export type { Display };

export function showProgress(read: () => Reading): Display {
  const startMs = performance.now();
  const speed = new Speed(startMs);
  return showLine(() => {
    const nowMs = performance.now();
    const reading = read();
    const barWidth = stderrIsTerminal() && stderrColumns() >= 80 ? 24 : 0;
    return progressLine(reading, speed.at(nowMs, reading), nowMs - startMs, barWidth);
  });
}

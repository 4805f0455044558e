import { type Display, showLine } from '../../output/progress-display.ts';
import { stderrColumns, stderrIsTerminal } from '../../output/terminal.ts';
import { type Progress, Speed, progressLine } from './progress.ts';

export type { Display };

export function showProgress(read: () => Progress): Display {
  const startMs = performance.now();
  const speed = new Speed(startMs);
  return showLine(() => {
    const nowMs = performance.now();
    const progress = read();
    const barWidth = stderrIsTerminal() && stderrColumns() >= 80 ? 24 : 0;
    return progressLine(progress, speed.at(nowMs, progress), nowMs - startMs, barWidth);
  });
}

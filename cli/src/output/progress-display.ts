import { sayRaw, stderrColumns, stderrIsTerminal } from './terminal.ts';

/** Shows progress on stderr: a line that is repainted on a terminal, and one every five seconds in a log. */
const REPAINT_MS = 200;
const LOG_MS = 5_000;

const CLEAR_LINE = '\r\u001b[2K';

export interface Display {
  stop(): void;
}

export function showLine(line: () => string): Display {
  const terminal = stderrIsTerminal();
  // A line that wraps cannot be repainted.
  const paint = (): void =>
    sayRaw(terminal ? CLEAR_LINE + line().slice(0, stderrColumns() - 1) : `${line()}\n`);
  const timer = setInterval(paint, terminal ? REPAINT_MS : LOG_MS);
  timer.unref();
  return {
    stop: () => {
      clearInterval(timer);
      if (terminal) sayRaw(CLEAR_LINE);
    },
  };
}

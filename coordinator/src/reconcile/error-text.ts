/**
 * Formats a module's error with only the first stack frame of its own source, omitting frames of Node and of
 * the check.
 */
export function errorText(error: unknown): string {
  if (!(error instanceof Error) || error.stack === undefined) return String(error);
  const lines = error.stack.trim().split('\n');
  const frame = lines.find(
    (line) => isStackFrame(line) && !FOREIGN_FRAMES.some((part) => line.includes(part)),
  );
  return [...lines.filter((line) => !isStackFrame(line)), ...(frame === undefined ? [] : [frame])].join('\n');
}

const FOREIGN_FRAMES = ['node:', '<anonymous>)', import.meta.dirname];

function isStackFrame(line: string): boolean {
  return /^\s+at /.test(line);
}

import { shellWord } from '../output/shell.ts';

/** Returns the command line that resumes an interrupted import. */
export function resumeCommand(args: readonly string[], skip: number | undefined): string {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  const kept: string[] = [];
  for (let i = 0; i < end; i++) {
    const arg = args[i] ?? '';
    if (arg === '--skip') i++;
    else if (!arg.startsWith('--skip=')) kept.push(arg);
  }
  if (skip !== undefined && skip > 0) kept.push('--skip', String(skip));
  return ['circlet', ...kept, ...args.slice(end)].map(shellWord).join(' ');
}

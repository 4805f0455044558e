import { printable } from './human.ts';

/**
 * Quotes a word for a suggested command. The result has no control characters, so it can be pasted as it is
 * shown.
 */
export function shellWord(text: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  if (printable(text) === text) return `'${text.replaceAll("'", String.raw`'\''`)}'`;
  // The $'...' of bash, zsh and POSIX 2024. Octal bytes mean the same in every locale.
  const escaped = Array.from(text, (char) =>
    printable(char) === char && !"'\\!".includes(char) ? char : octal(char),
  );
  return `$'${escaped.join('')}'`;
}

function octal(char: string): string {
  return Array.from(Buffer.from(char), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
}

/** `circlet COMMAND ARGUMENTS OPTIONS`, or with the arguments last, after `--`, if one of them looks like an option. */
export function commandLine(
  command: string,
  args: readonly string[],
  options: readonly string[] = [],
): string {
  const words = args.some((arg) => arg.startsWith('-')) ? [...options, '--', ...args] : [...args, ...options];
  return ['circlet', command, ...words.map(shellWord)].join(' ');
}

import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { fileFailure, usageFailure } from '../output/failure.ts';
import { formatBytes } from '../output/human.ts';
import { sayRaw, stderrIsTerminal } from '../output/terminal.ts';
import { checkStdinUse } from './stdin.ts';

/** Larger than any cluster's value limit. It keeps an endless pipe from filling memory. */
const VALUE_BYTES_MAX = 64 * 1024 * 1024;

/** Returns the content that a command takes as an argument, from `--file`, or from stdin for `-`. */
export async function argumentOrFile(
  name: string,
  argument: string | undefined,
  file: string | undefined,
): Promise<Buffer> {
  const placeholder = name.toUpperCase();
  if (argument !== undefined && file !== undefined)
    throw usageFailure(`${placeholder} and --file exclude each other. Give one.`);
  if (file !== undefined) return await readValue(file);
  if (argument === '-') return await readValue('-');
  if (argument === undefined)
    throw usageFailure(`no ${name}. Give ${placeholder}, --file FILE, or - to read standard input.`);
  return Buffer.from(argument);
}

/** Reads a value from a file, or from stdin for `-`. */
export async function readValue(source: string): Promise<Buffer> {
  checkStdinUse(source, 'data');
  const action = source === '-' ? 'read standard input' : `read ${source}`;
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    const stream = source === '-' ? process.stdin : (await open(source)).createReadStream();
    for await (const chunk of stream as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > VALUE_BYTES_MAX) break;
      chunks.push(chunk);
    }
  } catch (error) {
    throw fileFailure(action, error);
  }
  if (bytes > VALUE_BYTES_MAX) {
    throw usageFailure(
      `the value is larger than ${formatBytes(VALUE_BYTES_MAX)}; Circlet is made for small values.`,
    );
  }
  return Buffer.concat(chunks, bytes);
}

/** Throws unless the user agrees on a terminal. `otherwise` is such as "nothing was deleted". */
export async function confirm(question: string, otherwise: string): Promise<void> {
  if (!process.stdin.isTTY || !stderrIsTerminal())
    throw usageFailure(
      `${otherwise}: there is no terminal for the confirmation prompt. Give --yes to confirm.`,
    );
  const reply = await readLine(`${question} [y/N] `);
  if (!/^y(es)?$/i.test(reply.trim())) throw usageFailure(`${otherwise}.`);
}

/** Prompts on stderr and reads one line from stdin. Returns an empty string if stdin ends first. */
export async function readLine(prompt: string): Promise<string> {
  sayRaw(prompt);
  const lines = createInterface({ input: process.stdin });
  const [line] = (await Promise.race([once(lines, 'line'), once(lines, 'close')])) as string[];
  lines.close();
  return line ?? '';
}

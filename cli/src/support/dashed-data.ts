import { Command, type Option, type ParseOptionsResult } from 'commander';

/** Enough for the longest option, and too little for the secret in a PEM block. */
const QUOTED_CHARACTERS_MAX = 27;
const ADVICE = 'If it is data, give the options first, then --, then the arguments.';

/**
 * A program that refuses data which Commander would take for an option. Commander looks for a parent's options in the
 * whole line, even in the value of a subcommand's option, and reads `-Vx3` as `-V -x -3`.
 */
export class DashSafeProgram extends Command {
  override parseOptions(words: string[]): ParseOptionsResult {
    const fault = faultIn(this, words);
    if (fault !== undefined) this.error(fault);
    return super.parseOptions(words);
  }
}

export function unknownOption(word: string): string {
  // The value of an option may be a token.
  return `unknown option ${quoted(word.replace(/^(--[\w-]+=).+/s, '$1…'))}. ${ADVICE}`;
}

function faultIn(program: Command, words: readonly string[]): string | undefined {
  let command = program;
  const inherited: Option[] = [];
  let operands = 0;
  for (let i = 0; i < words.length && words[i] !== '--'; i++) {
    const word = words[i] ?? '';
    const option = optionIn(word, [...inherited, ...command.options]);
    const mayBeData = operands > 0 && takesMore(command, operands);
    if (mayBeData && ['-V', '--version'].includes(word))
      return `${quoted(word)} stands in place of an argument. ${ADVICE}`;
    if (option === undefined) {
      const subcommand = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
      if (subcommand !== undefined && operands === 0) {
        inherited.push(...command.options);
        command = subcommand;
      } else if (!/^-\D/.test(word)) operands++;
    } else if (word === option.long || word === option.short) {
      const value = option.required ? (words[++i] ?? '') : '';
      if (!inherited.includes(option) && optionIn(value, inherited) !== undefined)
        return `${word} needs a value, but ${quoted(value)} looks like an option. If it is the value, write ${word}=VALUE.`;
    } else if (!word.startsWith('--')) {
      const isNoChoice = option.argChoices?.includes(word.slice(2)) === false;
      if (!option.required || (mayBeData && isNoChoice)) return unknownOption(word);
    }
  }
  return undefined;
}

/** Finds the option that a word begins with, as in `-ojson` and `--url=URL`. */
function optionIn(word: string, options: readonly Option[]): Option | undefined {
  return options.find(({ short, long }) => short === word.slice(0, 2) || long === word.split('=', 1)[0]);
}

function takesMore({ registeredArguments }: Command, operands: number): boolean {
  return operands < registeredArguments.length || registeredArguments.some(({ variadic }) => variadic);
}

function quoted(word: string): string {
  const head = word.slice(0, QUOTED_CHARACTERS_MAX).toWellFormed();
  return head === word ? `'${word}'` : `'${head}…'`;
}

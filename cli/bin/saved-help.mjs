// Plain JavaScript that Node 20 runs: it shows the help that the build saved (tools/scripts/build/help.ts).

const HELP_FLAGS = ['--help', '-h'];
const VERSION_FLAGS = ['--version', '-V'];

/** Returns whether the arguments may ask for the help or the version. Only the command's own options can tell for sure. */
export function mayAskForHelp(args) {
  return args.length === 0 || args.some((arg) => ['help', ...HELP_FLAGS, ...VERSION_FLAGS].includes(arg));
}

/** Returns the help or version that the arguments ask for, as the command would print it, or undefined if they run a command. */
export function savedAnswer({ version, root }, args) {
  if (args.length === 0) return { text: root.text, isUsageError: true };
  let command = root;
  let valueFlags = root.valueFlags;
  let hasOperand = false;
  let isHelp = false;
  for (let i = 0; i < args.length && args[i] !== '--'; i++) {
    const arg = args[i];
    // After an operand it may be data, which the command refuses.
    if (VERSION_FLAGS.includes(arg))
      return hasOperand ? undefined : { text: `${version}\n`, isUsageError: false };
    if (HELP_FLAGS.includes(arg)) isHelp = true;
    else if (valueFlags.includes(arg)) i++;
    else if (hasOperand || arg.startsWith('-')) continue;
    else if (arg === 'help' && command.hasHelpCommand) isHelp = true;
    else if (Object.hasOwn(command.commands, arg)) {
      command = command.commands[arg];
      valueFlags = [...valueFlags, ...command.valueFlags];
    } else hasOperand = true;
  }
  return isHelp ? { text: command.text, isUsageError: false } : undefined;
}

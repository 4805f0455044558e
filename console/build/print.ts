import { compileConsole } from './compile.ts';

/** The child process of files.ts: prints the console's files as JSON. */
process.stdout.write(JSON.stringify((await compileConsole()).files));

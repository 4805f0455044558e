import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { vi } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

export interface Running {
  /** Its stdout and stderr so far. */
  output(): string;
  /** Sends SIGINT to its process group, as Ctrl-C does, and waits until all of the group have closed their output. */
  interrupt(): Promise<void>;
}

/** A home for a test that acts as a new user, with none of npm's variables and tools. */
export class NewUser {
  readonly home = realpathSync(mkdtempSync(join(tmpdir(), 'circlet-user-')));
  readonly env: NodeJS.ProcessEnv = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !TEST_RUN_VARIABLES.test(name))),
    PATH: (process.env['PATH'] ?? '')
      .split(delimiter)
      .filter((folder) => !folder.includes('node_modules'))
      .join(delimiter),
    XDG_CACHE_HOME: join(this.home, 'cache'),
    NO_COLOR: '1',
  };
  private readonly running = new Set<Running>();

  /** Creates a git repository with the files of this working tree, committed or not. */
  cloneRepository(): string {
    const clone = join(this.home, 'circlet');
    const listed = execFileSync('git', ['ls-files', '-z', '-co', '--exclude-standard'], {
      cwd: ROOT,
      encoding: 'utf8',
    });
    for (const file of listed.split('\0'))
      if (file !== '' && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(clone, file));
    const commit =
      'git init -q && git add -A && git -c user.name=test -c user.email=test@example.org commit -qm test';
    execFileSync('sh', ['-c', commit], { cwd: clone, env: this.env });
    return clone;
  }

  /** Runs a shell command to its end. Rejects with its output if it fails. */
  async run(command: string, cwd: string, env = {}): Promise<{ stdout: string; stderr: string }> {
    const child = spawn('bash', ['-ec', command], {
      cwd,
      env: { ...this.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const printed = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const)
      child[name].setEncoding('utf8').on('data', (text: string) => (printed[name] += text));
    const [code] = await once(child, 'close');
    if (code !== 0) throw new Error(`"${command}" ended with ${code}:\n${printed.stdout}${printed.stderr}`);
    return printed;
  }

  /** Starts a command that keeps running, and waits until its output matches. */
  async start(command: string, cwd: string, ready: RegExp, env = {}): Promise<Running> {
    const child = spawn('bash', ['-c', command], {
      cwd,
      env: { ...this.env, ...env },
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => (output += text));
    const pressCtrlC = () => process.kill(-child.pid!, 'SIGINT');
    child.once('exit', atExit(pressCtrlC));
    const running = {
      output: () => output,
      interrupt: async () => {
        if (this.running.has(running)) pressCtrlC();
        await closed;
      },
    };
    this.running.add(running);
    const closed = once(child, 'close').then(() => this.running.delete(running));
    await vi.waitUntil(() => ready.test(output) || !this.running.has(running), { timeout: 120_000 });
    if (!ready.test(output)) throw new Error(`"${command}" ended:\n${output}`);
    return running;
  }

  async interruptAll(): Promise<void> {
    await Promise.all([...this.running].map((each) => each.interrupt()));
  }

  async leave(): Promise<void> {
    await this.interruptAll();
    rmSync(this.home, { recursive: true, force: true });
  }
}

/**
 * Variables of the test run, which a new user would not have. Upper-case npm settings are the user's own and
 * are kept; npm passes its state in lower case.
 */
const TEST_RUN_VARIABLES =
  /^(npm_(?!config_(registry|cafile|proxy|https_proxy)$)|INIT_CWD$|NODE$|NODE_ENV$|VITEST|OTEL_|CIRCLET_(?!NATS_SERVER$))/;

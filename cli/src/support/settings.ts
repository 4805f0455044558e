import { type CallOptions, connect, type QuorumOptions, type RawClient } from '@circlet/client/index.ts';
import { TIMEOUT_MS_MAX, TIMEOUT_MS_MIN } from '@circlet/client/limits.ts';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { parseDuration } from '../output/duration.ts';
import { usageFailure } from '../output/failure.ts';
import { sayWarning } from '../output/terminal.ts';
import { credentialsFrom } from './token-source.ts';

/** Declares, parses and validates the options that commands share. */
export type Format = 'table' | 'json';

/** The way to the cluster of `--overlay`. */
export interface OverlayConnection {
  readonly url: string;
  readonly admin: string;
  /** The admin's. */
  readonly token: string;
  /** Returns once the URLs lead to a coordinator, or throws a Failure. */
  reach(): Promise<unknown>;
  rollout(): Rollout;
}

export interface Rollout {
  /** What Kubernetes has yet to roll out. */
  readonly unfinished: readonly string[];
  /** The number of storage pods that it aims at. */
  readonly members: number | undefined;
  /** Names a pod that does not start. */
  readonly trouble: string | undefined;
}

export interface GlobalOptions {
  readonly connection?: OverlayConnection;
  readonly url?: readonly string[];
  /** The token is never an argument, because every user of the machine can see arguments. */
  readonly tokenFile?: string;
  readonly timeout?: number;
  readonly o: Format;
}

export type { QuorumOptions };

export const URL_DEFAULT = 'http://127.0.0.1:8080';
/** The admin listener of the local cluster of "npm start" and "npm run cluster -- up". */
const ADMIN_URL_DEFAULT = 'http://127.0.0.1:8180';
const NO_ADMIN =
  '--url or CIRCLET_URL is set, but the admin listener of that cluster cannot be derived from it: ' +
  'name it with --admin or CIRCLET_ADMIN.';
const EVERY_MS_MIN = 50;

/** An empty variable counts as unset, as in the clients. */
function withVariable(name: string, option: Option): Option {
  return process.env[name] === '' ? option : option.env(name);
}

export function addGlobalOptions(program: Command): void {
  program
    .addOption(
      withVariable(
        'CIRCLET_URL',
        new Option(
          '--url <url>',
          `coordinator; repeat it or use commas to name several (default: ${URL_DEFAULT})`,
        ),
      ).argParser(parseUrls),
    )
    .addOption(
      withVariable(
        'CIRCLET_OVERLAY',
        new Option('--overlay <dir>', 'connect through kubectl to the cluster of this overlay, as its admin'),
      ),
    )
    .addOption(
      withVariable(
        'CIRCLET_TOKEN_FILE',
        new Option('--token-file <file>', 'file with the bearer token (default: the token in CIRCLET_TOKEN)'),
      ),
    )
    .addOption(
      new Option(
        '--timeout <duration>',
        'deadline of one request, 10ms to 60s (default: 5s, set by the cluster)',
      ).argParser(parseTimeout),
    )
    .addOption(new Option('-o <format>', 'output format').choices(['table', 'json']).default('table'));
}

export function addQuorumOptions(command: Command): void {
  command
    .addOption(countOption('--r <n>', 'replies a read needs: a number, one, quorum or all'))
    .addOption(countOption('--w <n>', 'durable copies a write needs'))
    .addOption(countOption('--pr <n>', 'how many of those replies must come from owners'))
    .addOption(countOption('--pw <n>', 'how many of those copies must be on owners'))
    .addOption(
      new Option(
        '--sloppy <bool>',
        'whether a fallback may be used when an owner is down: true or false',
      ).argParser(parseBoolean),
    );
}

function countOption(flags: string, description: string): Option {
  return new Option(flags, description).argParser(parseCount);
}

export function addIdempotencyOption(command: Command): void {
  command.option(
    '--idempotency-key <key>',
    'identifies this write, so that it can be repeated safely (default: random)',
    parseIdempotencyKey,
  );
}

export function addRetryOption(command: Command, defaultText: string): void {
  command.addOption(
    new Option('--retry-for <duration>', 'retry transient failures for this long, such as 30s')
      .argParser(parseRetryFor)
      .default(must(parseDuration(defaultText)), defaultText),
  );
}

export function addAdminOption(command: Command): void {
  command.addOption(
    withVariable('CIRCLET_ADMIN', new Option('--admin <url>', 'admin listener of a coordinator'))
      .default(ADMIN_URL_DEFAULT)
      .argParser(baseOf),
  );
  // Otherwise a command meant for the cluster at --url would act on the default local one.
  command.hook('preAction', (_, running) => {
    const { url, connection } = running.optsWithGlobals<GlobalOptions>();
    if (url !== undefined && connection === undefined && command.getOptionValueSource('admin') === 'default')
      throw usageFailure(NO_ADMIN);
  });
}

/**
 * Creates a client that fails over but does not retry. `withRetry` repeats whole steps instead, because
 * `--retry-for` is a time and not a number of attempts.
 */
export function clientFrom(options: GlobalOptions & QuorumOptions, { autoBatch = false } = {}): RawClient {
  const url = options.url ?? URL_DEFAULT;
  // The commands limit their own concurrency, but cannot know how many of their calls go alone after all.
  const maxConnections = autoBatch ? undefined : Number.MAX_SAFE_INTEGER;
  return connect({
    ...callOptionsFrom(options),
    url,
    ...credentialsFrom(options),
    retry: false,
    // Each command chooses the idempotency keys of its writes.
    numberWrites: false,
    maxConnections,
    autoBatch,
  }).raw;
}

export function callOptionsFrom({
  r,
  w,
  pr,
  pw,
  sloppy,
  timeout,
}: GlobalOptions & QuorumOptions): QuorumOptions & Pick<CallOptions, 'timeoutMs'> {
  return { r, w, pr, pw, sloppy, timeoutMs: timeout };
}

/**
 * Returns the options that a suggested command needs to reach the same cluster. It inherits those from the
 * environment.
 */
export function connectionArguments(command: Command): string[] {
  const {
    url = [],
    admin = '',
    tokenFile = '',
    overlay = '',
  } = command.optsWithGlobals<GlobalOptions & { admin?: string; overlay?: string }>();
  const given = (name: string, flag: string, value: string): string[] =>
    command.getOptionValueSourceWithGlobals(name) === 'cli' ? [flag, value] : [];
  return [
    ...(admin === '' ? given('url', '--url', url.join(',')) : given('admin', '--admin', admin)),
    ...given('overlay', '--overlay', overlay),
    ...given('tokenFile', '--token-file', tokenFile),
  ];
}

/** One `--url` may hold several, and several add up. */
function parseUrls(text: string, previous: readonly string[] | undefined): string[] {
  const urls = text
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '')
    .map(baseOf);
  if (urls.length === 0) throw new InvalidArgumentError(`Give a URL such as ${URL_DEFAULT}.`);
  return [...new Set([...(previous ?? []), ...urls])];
}

function baseOf(text: string): string {
  const url = URL.parse(text);
  if (url === null || (url.protocol !== 'http:' && url.protocol !== 'https:')) {
    throw new InvalidArgumentError(`Give a URL such as ${URL_DEFAULT}.`);
  }
  if (url.username !== '' || url.password !== '') {
    throw new InvalidArgumentError('A user name or password in the URL would not be used; leave it out.');
  }
  if (url.search !== '' || url.hash !== '')
    throw new InvalidArgumentError('Leave out the query and the fragment.');
  return (url.origin + url.pathname).replace(/\/+$/, '');
}

/** A bare number is milliseconds, as in the HTTP parameter of the same name. */
function parseTimeout(text: string): number {
  const ms = /^\d+$/.test(text) ? Number(text) : parseDuration(text);
  if (ms === undefined || ms < TIMEOUT_MS_MIN || ms > TIMEOUT_MS_MAX) {
    throw new InvalidArgumentError('Give a duration from 10ms to 60s, such as 2s.');
  }
  return ms;
}

export function parseEvery(text: string): number {
  const ms = parseDuration(text);
  if (ms === undefined || ms < EVERY_MS_MIN)
    throw new InvalidArgumentError('Give a duration of 50ms or more, such as 5s.');
  return ms;
}

/** Parses a duration into whole seconds. */
export function parseTtl(text: string): number {
  const ms = parseDuration(text);
  if (ms === undefined || ms % 1_000 !== 0)
    throw new InvalidArgumentError('Give whole seconds with a unit: 90s, 15m, 24h, 30d. 0s means no expiry.');
  return ms / 1_000;
}

function parseRetryFor(text: string): number {
  const ms = parseDuration(text);
  if (ms === undefined) throw new InvalidArgumentError('Give a duration with its unit, such as 120s or 5m.');
  return ms;
}

/** Checks only the syntax. The cluster checks the count against its number of replicas. */
function parseCount(text: string): string {
  if (!/^(\d{1,3}|one|quorum|all)$/.test(text))
    throw new InvalidArgumentError('Give a number, one, quorum or all.');
  return text;
}

function parseBoolean(text: string): boolean {
  if (text !== 'true' && text !== 'false') throw new InvalidArgumentError('Give true or false.');
  return text === 'true';
}

/** A parser for a whole number within bounds. */
export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
    if (!(value >= min && value <= max)) {
      throw new InvalidArgumentError(
        max === Number.MAX_SAFE_INTEGER
          ? `Give a whole number, ${min} or more.`
          : `Give a whole number from ${min} to ${max}.`,
      );
    }
    return value;
  };
}

/** Accepts visible ASCII and inner spaces, which every proxy passes through unchanged in a header. */
export function parseHeaderText(text: string): string {
  if (!/^[\x21-\x7e](?:[\x20-\x7e]*[\x21-\x7e])?$/.test(text)) {
    throw new InvalidArgumentError('It may hold only visible ASCII characters.');
  }
  return text;
}

/** Restores the quotes that a shell removes from an ETag pasted from `get`. */
export function parseEtag(text: string): string {
  // An ETag has 16 or more hex digits, which can all be decimal.
  if (/^\d{1,15}$/.test(text))
    sayWarning(`${text} is taken as an ETag. For a revision, give --if-match revision=${text}.`);
  return /^[\w-]+$/.test(text) ? `"${text}"` : parseHeaderText(text);
}

function parseIdempotencyKey(text: string): string {
  const key = parseHeaderText(text);
  if (key.length > 128 || key.includes(' '))
    throw new InvalidArgumentError('It is 1 to 128 visible ASCII characters.');
  return key;
}

export function parseMeta(
  text: string,
  previous: Readonly<Record<string, string>> | undefined,
): Record<string, string> {
  const match = /^([A-Za-z0-9!#$%&'*+.^_`|~-]+)=(.*)$/s.exec(text);
  if (match === null) throw new InvalidArgumentError('Give NAME=VALUE.');
  const [, name = '', value = ''] = match;
  return { ...previous, [name.toLowerCase()]: value === '' ? '' : parseHeaderText(value) };
}

function must(value: number | undefined): number {
  if (value === undefined) throw new Error('a default must parse');
  return value;
}

import { Failure, usageFailure } from '../output/failure.ts';
import { sayError } from '../output/terminal.ts';
import { type Source, sourceOf } from './restore.ts';
import { type S3Access, s3AccessOf } from './s3-access.ts';

/** The options of `circlet kubernetes init`, as they were typed. */
export interface Flags {
  readonly registry?: string;
  readonly tag: string;
  readonly size?: string;
  readonly zones: string;
  readonly trial?: true;
  readonly ingress?: string;
  readonly host?: string;
  readonly gateway?: string;
  readonly namespace?: string;
  readonly backup?: string;
  readonly restore?: string;
  readonly certManager?: true;
  readonly jaeger?: true;
}

export interface Gateway {
  readonly namespace: string;
  readonly name: string;
  readonly listener: string;
}

export type Ingress =
  | { readonly kind: 'none' }
  | { readonly kind: 'traefik' | 'nginx'; readonly host: string }
  | { readonly kind: 'gateway'; readonly host: string; readonly gateway: Gateway };

/** Where the daily backups go. */
export type Backups =
  | { readonly kind: 'none' }
  | { readonly kind: 'volume'; readonly storageClass: string }
  | ({ readonly kind: 's3'; readonly url: string } & S3Access);

export interface Choices {
  /** Empty, or ends with a slash. */
  readonly imagePrefix: string;
  readonly tag: string;
  readonly size: number;
  readonly isTrial: boolean;
  readonly ingress: Ingress;
  readonly namespace: string;
  readonly hasCertManager: boolean;
  readonly hasJaeger: boolean;
  readonly backups: Backups;
  readonly source: Source | undefined;
}

export type Ask = (prompt: string) => Promise<string>;

interface Question<T> {
  readonly flag: 'registry' | 'size' | 'backup' | 'ingress' | 'host' | 'gateway';
  readonly text: string;
  readonly otherwise?: string;
  readonly parse: (text: string) => T;
}

/** The base names three founders. */
const SIZE_MIN = 3;
/** The base has this many vnodes, so a further pod would hold nothing. */
const SIZE_MAX = 255;

/** Checks the flags, and asks for what they leave open. Without `ask`, it takes the defaults. */
export async function choicesFrom(flags: Flags, ask?: Ask): Promise<Choices> {
  const answer = <T>(question: Question<T>): Promise<T> => answerOf(question, flags[question.flag], ask);
  const source = flags.restore === undefined ? undefined : sourceOf(flags.restore, process.env);
  if (source !== undefined && flags.namespace === undefined)
    throw usageFailure('--restore needs --namespace. Name one in which no cluster runs.');
  if (source !== undefined && flags.backup !== undefined)
    throw usageFailure(
      'a cluster from --restore makes no backups. Add them once you have decided to keep it.',
    );
  const namespace = parseNamespace(flags.namespace ?? 'circlet');
  const tag = parseTag(flags.tag);
  const zones = parseNumber('--zones', flags.zones, 1);
  const isTrial = flags.trial === true;
  const imagePrefix = await answer({
    flag: 'registry',
    text: `Registry of circlet-storage:${tag} and circlet-coordinator:${tag}, such as registry.example.org/team, or "none"`,
    parse: parseRegistry,
  });
  const size = await answer({
    flag: 'size',
    text: `Storage pods, a multiple of ${zones}${isTrial ? '' : '. Each needs its own machine, 2 CPUs and 4 GiB, unless you give --trial'}`,
    otherwise: String(roundedUp(isTrial ? SIZE_MIN : 6, zones)),
    parse: (text) => parseSize(text, zones),
  });
  const backups =
    source === undefined
      ? await answer({
          flag: 'backup',
          text: 'Daily backups: s3://BUCKET/PREFIX, volume:CLASS with a ReadWriteMany storage class, or none',
          otherwise: 'none',
          parse: parseBackups,
        })
      : parseBackups('none');
  const kind = await answer({
    flag: 'ingress',
    text: 'Ingress: none, traefik, nginx or gateway',
    otherwise: 'none',
    parse: parseIngress,
  });
  if (kind === 'none' && flags.host !== undefined)
    throw usageFailure('--host needs --ingress traefik, nginx or gateway.');
  if (kind !== 'gateway' && flags.gateway !== undefined)
    throw usageFailure('--gateway needs --ingress gateway.');
  const rest = {
    imagePrefix,
    tag,
    size,
    isTrial,
    namespace,
    hasCertManager: flags.certManager === true,
    hasJaeger: flags.jaeger === true,
    backups,
    source,
  };
  if (kind === 'none') return { ...rest, ingress: { kind } };
  const host = await answer({ flag: 'host', text: 'Host name, such as kv.example.org', parse: parseHost });
  if (kind !== 'gateway') return { ...rest, ingress: { kind, host } };
  const gateway = await answer({
    flag: 'gateway',
    text: "The Gateway's HTTPS listener, as NAMESPACE/NAME/LISTENER",
    parse: parseGateway,
  });
  return { ...rest, ingress: { kind, host, gateway } };
}

async function answerOf<T>(question: Question<T>, given: string | undefined, ask?: Ask): Promise<T> {
  const { flag, text, otherwise, parse } = question;
  if (given !== undefined) return parse(given);
  if (ask === undefined) {
    if (otherwise === undefined) throw usageFailure(`--${flag} is missing. ${text}.`);
    return parse(otherwise);
  }
  for (;;) {
    const reply = (await ask(`${text}${otherwise === undefined ? '' : ` [${otherwise}]`}: `)).trim();
    try {
      return parse(reply === '' ? (otherwise ?? '') : reply);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      sayError(error.message);
    }
  }
}

export const LABEL = '[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?';
const DNS_NAME = `${LABEL}(?:\\.${LABEL})*`;

function invalid(flag: string, text: string, advice: string): Failure {
  return usageFailure(`${JSON.stringify(text)} is invalid for ${flag}. ${advice}`);
}

function parseNamespace(text: string): string {
  if (!new RegExp(`^(?=[a-z])${LABEL}$`).test(text))
    throw invalid('--namespace', text, 'Give up to 63 lowercase letters, digits and dashes, a letter first.');
  if (text === 'default' || text.startsWith('kube-'))
    throw invalid(
      '--namespace',
      text,
      'The overlay restricts all pods of its namespace, so give it its own.',
    );
  return text;
}

export function parseTag(text: string): string {
  if (!/^\w[\w.-]{0,127}$/.test(text)) throw invalid('--tag', text, 'Give an image tag, such as 1.2.3.');
  return text;
}

function parseRegistry(text: string): string {
  if (text === 'none') return '';
  const prefix = text.replace(/\/$/, '');
  if (!new RegExp(`^${DNS_NAME}(?::\\d{1,5})?(?:/[a-z0-9]+(?:(?:\\.|__?|-+)[a-z0-9]+)*)*$`).test(prefix))
    throw invalid(
      '--registry',
      text,
      'Give what precedes /circlet-storage in the image name, in lowercase and without https://, or "none".',
    );
  return `${prefix}/`;
}

function parseNumber(flag: string, text: string, min: number): number {
  const value = /^\d+$/.test(text) ? Number(text) : 0;
  if (value < min || value > SIZE_MAX)
    throw invalid(flag, text, `Give a whole number from ${min} to ${SIZE_MAX}.`);
  return value;
}

function parseSize(text: string, zones: number): number {
  const size = parseNumber('--size', text, SIZE_MIN);
  if (size % zones !== 0)
    throw invalid(
      '--size',
      text,
      `Give a multiple of the ${zones} zones (--zones), such as ${roundedUp(size, zones)}, or the pods of the smaller zones hold more data.`,
    );
  return size;
}

function roundedUp(size: number, zones: number): number {
  return Math.ceil(size / zones) * zones;
}

function parseBackups(text: string): Backups {
  if (text === 'none') return { kind: 'none' };
  const storageClass = new RegExp(`^volume:(${DNS_NAME})$`).exec(text)?.[1];
  if (storageClass !== undefined) return { kind: 'volume', storageClass };
  // The message does not quote the text, which may hold credentials.
  if (!/^s3:\/\/[\w.-]+(\/[^\s?#]*)?$/.test(text))
    throw usageFailure('--backup needs s3://BUCKET/PREFIX, volume:CLASS or none.');
  const access = s3AccessOf(process.env, '/ca/backup/ca.crt');
  if (access.variables.some((line) => line.startsWith('AWS_SESSION_TOKEN=')))
    throw usageFailure(
      'the backups would fail when AWS_SESSION_TOKEN expires. Set lasting keys, or unset the keys and give the service account "storage" an identity.',
    );
  return { kind: 's3', url: text, ...access };
}

function parseIngress(text: string): Ingress['kind'] {
  if (text === 'none' || text === 'traefik' || text === 'nginx' || text === 'gateway') return text;
  throw invalid('--ingress', text, 'Give none, traefik, nginx or gateway.');
}

export function parseHost(text: string): string {
  if (!new RegExp(`^${DNS_NAME}$`).test(text) || /^[\d.]+$/.test(text) || text.length > 253)
    throw invalid('--host', text, 'Give a lowercase DNS name without a port, such as kv.example.org.');
  return text;
}

function parseGateway(text: string): Gateway {
  const [, namespace, name, listener] =
    new RegExp(`^(${LABEL})/(${DNS_NAME})/(${DNS_NAME})$`).exec(text) ?? [];
  if (namespace === undefined || name === undefined || listener === undefined)
    throw invalid('--gateway', text, 'Give NAMESPACE/NAME/LISTENER, such as gateway-system/public/https.');
  return { namespace, name, listener };
}

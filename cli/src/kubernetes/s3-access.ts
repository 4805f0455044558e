import { usageFailure } from '../output/failure.ts';
import { readText } from './files.ts';

/** What pods need to reach an S3-compatible store, as the caller's AWS_* variables say. */
export interface S3Access {
  /** Lines of the form `AWS_NAME=VALUE`. */
  readonly variables: readonly string[];
  readonly hasKeys: boolean;
  readonly port: number;
  /** The certificates of a private CA. */
  readonly authority: string | undefined;
}

const KEYS = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'];
const ENDPOINTS = ['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'];
const ADDRESS = ['AWS_REGION', 'AWS_DEFAULT_REGION', ...ENDPOINTS];

/** `authorityFile` is where the pods mount a private CA. */
export function s3AccessOf(env: NodeJS.ProcessEnv, authorityFile: string): S3Access {
  const valueOf = (name: string): string => env[name]?.trim() ?? '';
  const keys = KEYS.filter(valueOf);
  if (keys.length === 1) throw usageFailure(`set both ${KEYS.join(' and ')}, or neither.`);
  const hasKeys = keys.length > 0;
  const names = hasKeys ? [...KEYS, 'AWS_SESSION_TOKEN', ...ADDRESS] : ADDRESS;
  const variables = names.filter(valueOf).map((name) => `${name}=${valueOf(name)}`);
  const bundle = valueOf('AWS_CA_BUNDLE');
  const authority = bundle === '' ? undefined : readText(bundle);
  if (authority !== undefined) variables.push(`AWS_CA_BUNDLE=${authorityFile}`);
  const endpoint = ENDPOINTS.find(valueOf);
  const port = endpoint === undefined ? 443 : portOf(endpoint, valueOf(endpoint));
  return { variables, hasKeys, port, authority };
}

function portOf(variable: string, url: string): number {
  if (!/^https?:\/\/[^@?#]+$/.test(url) || !URL.canParse(url))
    throw usageFailure(`${variable} must be an http:// or https:// URL without credentials or a query.`);
  return Number(new URL(url).port || (url.startsWith('https') ? 443 : 80));
}

/** Returns an entry of `patches`. The network policies let storage pods reach only port 443. */
export const opensPort = (port: number): string => `  - target: { kind: NetworkPolicy, name: circlet-storage }
    patch: |-
      - { op: add, path: /spec/egress/-, value: { ports: [{ port: ${port} }] } }`;

import { readFileSync } from 'node:fs';
import { Agent, type AgentOptions, type RequestOptions } from 'node:https';
import { BlockList, isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Ignored } from '@circlet/shared/config/ignored-settings.ts';
import { codeOf } from './s3-requests.ts';

/** Node leaves the connection open when a proxy refuses a tunnel, which would keep a command from ending. */
export class TlsAgent extends Agent {
  override createConnection(
    options: RequestOptions,
    done?: (error: Error | null, socket: Duplex) => void,
  ): Duplex | null | undefined {
    return super.createConnection(options, (error, socket) => {
      done?.(error, socket);
      if (error) socket.destroy();
    });
  }
}

/** Gives Node's agents the proxy and the certificate authorities that Amazon's tools would use. */
export function agentOptionsOf(env: NodeJS.ProcessEnv, endpoint: string | undefined): AgentOptions {
  const isTls = !endpoint?.startsWith('http:');
  const variable = proxyVariableIn(env, isTls);
  const proxy = variable && !isInExemptRange(env, endpoint) ? proxyIn(env, variable) : undefined;
  const bundle = env['AWS_CA_BUNDLE']?.trim();
  return {
    ...(bundle && isTls ? { ca: certificatesIn(bundle) } : {}),
    ...(variable && proxy && { proxyEnv: { [variable]: proxy, no_proxy: exemptionsIn(env) } }),
  };
}

export function proxyVariableIn(env: NodeJS.ProcessEnv, isTls: boolean): string | undefined {
  const name = isTls ? 'https_proxy' : 'http_proxy';
  return [name, name.toUpperCase()].find((each) => env[each]?.trim());
}

/** Such a variable may be meant for other programs, so it does not keep a node from starting. */
export function unusableProxiesIn(env: NodeJS.ProcessEnv): Ignored[] {
  const why = 'a proxy for S3 must be an http:// or https:// URL, with any password percent-encoded';
  return [true, false]
    .flatMap((isTls) => proxyVariableIn(env, isTls) ?? [])
    .filter((variable) => proxyIn(env, variable) === undefined)
    .map((setting) => ({ setting, why }));
}

/** Node would ignore a proxy without a scheme, and quote an invalid URL with its password. */
function proxyIn(env: NodeJS.ProcessEnv, variable: string): string | undefined {
  const given = env[variable]?.trim() ?? '';
  const url = URL.parse(given.includes('://') ? given : `http://${given}`)?.href ?? '';
  return /^https?:\/\/[^/]+\/$/.test(url) && !/%(?![\da-f]{2})/i.test(url) ? url : undefined;
}

/** Node knows no CIDR ranges. As in curl and Go, they cover a store that is given by its address. */
function isInExemptRange(env: NodeJS.ProcessEnv, endpoint: string | undefined): boolean {
  const address = URL.parse(endpoint ?? '')?.hostname.replaceAll(/[[\]]/g, '') ?? '';
  const version = isIP(address);
  if (version === 0) return false;
  const [family, bitsMax] = version === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const);
  const ranges = new BlockList();
  for (const entry of noProxyIn(env)) {
    const [, network = '', bits = bitsMax] = /^([^/]+)(?:\/(\d+))?$/.exec(entry) ?? [];
    if (isIP(network) === version && Number(bits) <= bitsMax) ranges.addSubnet(network, Number(bits), family);
  }
  return ranges.check(address, family);
}

function noProxyIn(env: NodeJS.ProcessEnv): string[] {
  return (env['no_proxy'] || env['NO_PROXY'] || '').match(/[^\s,]+/g) ?? [];
}

/** For Node, a plain domain would not cover its subdomains, and each of Amazon's buckets is one. */
function exemptionsIn(env: NodeJS.ProcessEnv): string {
  return noProxyIn(env)
    .flatMap((host) => [host, `*.${host}`])
    .join(',');
}

function certificatesIn(file: string): string {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (cause) {
    throw new Error(`the file that AWS_CA_BUNDLE names is unreadable (${codeOf(cause)})`, { cause });
  }
  if (!text.includes('CERTIFICATE-----'))
    throw new Error('AWS_CA_BUNDLE must name a file of PEM certificates');
  return text;
}

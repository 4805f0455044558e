import { readFileSync } from 'node:fs';
import { Agent, type AgentOptions, type RequestOptions } from 'node:https';
import type { Duplex } from 'node:stream';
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
export function agentOptionsOf(env: NodeJS.ProcessEnv, isTls: boolean): AgentOptions {
  const variable = proxyVariableIn(env, isTls);
  const bundle = env['AWS_CA_BUNDLE']?.trim();
  return {
    ...(bundle && isTls ? { ca: certificatesIn(bundle) } : {}),
    ...(variable && { proxyEnv: { [variable]: proxyIn(env, variable), no_proxy: exemptionsIn(env) } }),
  };
}

export function proxyVariableIn(env: NodeJS.ProcessEnv, isTls: boolean): string | undefined {
  const name = isTls ? 'https_proxy' : 'http_proxy';
  return [name, name.toUpperCase()].find((each) => env[each]?.trim());
}

/** Node would ignore a proxy without a scheme, and quote an invalid URL with its password. */
function proxyIn(env: NodeJS.ProcessEnv, variable: string): string {
  const given = env[variable]?.trim() ?? '';
  const url = URL.parse(given.includes('://') ? given : `http://${given}`)?.href ?? '';
  if (!/^https?:\/\/[^/]+\/$/.test(url) || /%(?![\da-f]{2})/i.test(url))
    throw new Error(`${variable} must be an http:// or https:// URL, with any password percent-encoded`);
  return url;
}

/** For Node, a plain domain would not cover its subdomains, and each of Amazon's buckets is one. */
function exemptionsIn(env: NodeJS.ProcessEnv): string {
  const hosts = (env['no_proxy'] || env['NO_PROXY'] || '').match(/[^\s,]+/g) ?? [];
  return hosts.flatMap((host) => [host, `*.${host}`]).join(',');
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

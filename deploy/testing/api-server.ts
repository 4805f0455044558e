import { execFileSync } from 'node:child_process';
import { createPrivateKey } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { issue, newAuthority, newKey } from '../../cli/src/kubernetes/authority.ts';
import { Child } from '../../cluster/src/child.ts';
import { freePorts } from '../../cluster/src/free-ports.ts';
import { until } from '../../cluster/testing/until.ts';
import { findProgram, SEARCH_PATH } from '../../tools/scripts/ensure-programs.ts';

export const HAS_API_SERVER =
  findProgram('kube-apiserver') !== undefined && findProgram('etcd') !== undefined;

export interface ApiServer {
  /** The variables with which kubectl reaches it. */
  readonly env: { readonly KUBECONFIG: string; readonly KUBECACHEDIR: string; readonly PATH: string };
  stop(): Promise<void>;
}

/** Starts etcd and kube-apiserver on loopback. Without controllers, they store and validate objects, but run no pods. */
export async function startApiServer(): Promise<ApiServer> {
  const home = mkdtempSync(join(tmpdir(), 'circlet-api-'));
  const file = (name: string, text: string): string => {
    writeFileSync(join(home, name), text);
    return join(home, name);
  };
  const [client, peer, port] = await freePorts(3);
  const [authority, key] = [await newAuthority('test'), newKey()];
  const certificate = await issue(
    authority,
    { secret: 'api', names: ['127.0.0.1'], usages: ['server auth'] },
    key,
  );
  // The server reads no public key from PKCS #8.
  const keyFile = file('api.key', createPrivateKey(key).export({ type: 'sec1', format: 'pem' }));
  const children = Object.entries({
    etcd: {
      'data-dir': join(home, 'etcd'),
      'listen-client-urls': `http://127.0.0.1:${client}`,
      'advertise-client-urls': `http://127.0.0.1:${client}`,
      'listen-peer-urls': `http://127.0.0.1:${peer}`,
    },
    'kube-apiserver': {
      'etcd-servers': `http://127.0.0.1:${client}`,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'endpoint-reconciler-type': 'none',
      'secure-port': port,
      'tls-cert-file': file('api.crt', certificate),
      'tls-private-key-file': keyFile,
      'token-auth-file': file('tokens.csv', 'test,test,test,system:masters\n'),
      'service-account-issuer': 'test',
      'service-account-key-file': keyFile,
      'service-account-signing-key-file': keyFile,
    },
  }).map(([name, flags]) => {
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    return new Child(
      {
        name,
        command: findProgram(name as 'etcd' | 'kube-apiserver') ?? name,
        args,
        env: {},
        logFile: join(home, `${name}.log`),
      },
      () => undefined,
    );
  });
  const cancelKill = atExit(() => {
    for (const child of children) child.signal('SIGKILL');
  });
  const cluster = {
    server: `https://127.0.0.1:${port}`,
    'certificate-authority': file('ca.crt', authority.certificate),
  };
  const config = {
    clusters: [{ name: 'test', cluster }],
    users: [{ name: 'test', user: { token: 'test' } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    'current-context': 'test',
  };
  const env = {
    KUBECONFIG: file('kubeconfig', JSON.stringify(config)),
    KUBECACHEDIR: join(home, 'cache'),
    PATH: SEARCH_PATH,
  };
  await until(
    'the API server is ready',
    async () => execFileSync('kubectl', ['get', '--raw', '/readyz'], { env, stdio: 'pipe' }).length > 0,
    60_000,
  );
  return {
    env,
    stop: async () => {
      await Promise.all(children.map((child) => child.stop(0)));
      cancelKill();
      rmSync(home, { recursive: true });
    },
  };
}

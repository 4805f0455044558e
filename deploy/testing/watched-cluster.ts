import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { withMissingStores } from '@circlet/shared/api/missing-stores.ts';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { must } from '@circlet/shared/assert.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { nkeys } from '@nats-io/transport-node';
import { onTestFinished } from 'vitest';
import {
  clusterWarningsOf,
  verdictOf,
  warningsOf,
  zoneWarningsOf,
} from '../../console/src/overview/findings.ts';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { ALERTS } from '../observability/panels.ts';

export const PROMTOOL = findProgram('promtool');
const CLI = join(import.meta.dirname, '../../cli/bin/circlet.mjs');
const CERTIFICATES = ['https', 'nats', 'nats-client'] as const;
/** Prometheus's clock starts at 0, and must have run for long enough that a backup can be overdue. */
const NOW_MINUTES = 40 * 60;

/** The value of each series, with the label `instance`. */
export type Scrape = ReadonlyMap<string, number>;

function run(command: string, args: readonly string[], options: object) {
  return new Promise<{ readonly code: number; readonly output: string }>((resolve) => {
    const child = execFile(command, args, options, (_, stdout, stderr) =>
      resolve({ code: child.exitCode ?? -1, output: stdout + stderr }),
    );
  });
}

/** Processes with production's TLS and tokens, and the three views that an operator has of them. */
export class WatchedCluster {
  readonly local: LocalCluster;
  private readonly folder: string;

  private constructor(local: LocalCluster, folder: string) {
    this.local = local;
    this.folder = folder;
  }

  /** The cluster runs until the test ends. It accepts the tokens `operator` and `application`. */
  static async start(): Promise<WatchedCluster> {
    const folder = temporaryFolder();
    for (const name of CERTIFICATES) {
      mkdirSync(join(folder, name));
      selfSigned(join(folder, name), 365);
    }
    writeAccess(folder, ['operator', 'application']);
    const cert = (name: string) => join(folder, name, 'ca.crt');
    const key = (name: string) => join(folder, name, 'key');
    const user = nkeys.createUser();
    writeFileSync(join(folder, 'seed'), user.getSeed());
    const local = await startLocalCluster({
      nats: 3,
      coordinators: 2,
      vnodes: 16,
      natsAuthorization: `authorization { users: [{ nkey: ${user.getPublicKey()} }] }
tls { cert_file: "${cert('nats')}", key_file: "${key('nats')}", ca_file: "${cert('nats-client')}", verify: true }\n`,
      env: {
        NODE_OPTIONS: `--import=${new URL('fast-alarms.ts', import.meta.url).href}`,
        CIRCLET_NATS_NKEY_FILE: join(folder, 'seed'),
        CIRCLET_NATS_CA_FILE: cert('nats'),
        CIRCLET_NATS_CERT_FILE: cert('nats-client'),
        CIRCLET_NATS_KEY_FILE: key('nats-client'),
      },
      envOfRole: {
        storage: {},
        coordinator: {
          CIRCLET_ACCESS_FILE: join(folder, 'access.json'),
          CIRCLET_TLS_CERT_FILE: cert('https'),
          CIRCLET_TLS_KEY_FILE: key('https'),
        },
      },
    });
    onTestFinished(() => local.down());
    return new WatchedCluster(local, folder);
  }

  private get coordinator() {
    return must(this.local.layout.coordinators[0], 'the cluster has a coordinator');
  }

  accept(...tokens: readonly string[]): void {
    writeAccess(this.folder, tokens);
  }

  /** Restarts the cluster with a certificate that has two days left. */
  async shorten(certificate: (typeof CERTIFICATES)[number]): Promise<void> {
    selfSigned(join(this.folder, certificate), 2);
    await this.local.restart({});
  }

  /** Sends a GET to the first coordinator, on a new connection. */
  async get(path: string, token: string, isTrusting = true): Promise<string> {
    const ca = readFileSync(join(this.folder, isTrusting ? 'https' : 'nats', 'ca.crt'));
    const headers = { authorization: `Bearer ${token}` };
    const sent = request({ host: '127.0.0.1', port: this.coordinator.port, path, headers, ca, agent: false });
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
    return await text(response);
  }

  circlet(...args: readonly string[]): ReturnType<typeof run> {
    const env = {
      CIRCLET_URL: `https://127.0.0.1:${this.coordinator.port}`,
      CIRCLET_ADMIN: `https://127.0.0.1:${this.coordinator.adminPort}`,
      CIRCLET_TOKEN: 'operator',
      NODE_EXTRA_CA_CERTS: join(this.folder, 'https/ca.crt'),
    };
    return run(process.execPath, [CLI, ...args], { env });
  }

  /** What the console's overview concludes and lists, by its own functions, or the error that it gets instead. */
  async console(): Promise<string> {
    const load = async (route: string) => JSON.parse(await this.get(`/v1/cluster${route}`, 'operator'));
    const loaded = await Promise.all(['', '/nodes', '/events', '/traffic'].map(load)).catch(String);
    if (typeof loaded === 'string') return loaded;
    const [summary, listed, { events }, { failures }] = loaded;
    if (summary.code !== undefined) return summary.detail;
    const nodes = withMissingStores<Parameters<typeof warningsOf>[0][number] & { obstacle?: never }>(
      listed.nodes,
      events,
    );
    const findings = [
      verdictOf(summary, nodes),
      ...warningsOf(nodes),
      ...zoneWarningsOf(nodes, summary.replicas),
      ...clusterWarningsOf(summary, Date.now()),
    ];
    return [
      ...findings.map(({ title, detail }) => `${title} ${detail}`),
      JSON.stringify({ events, failures }),
    ].join('\n');
  }

  async scrape(): Promise<Scrape> {
    const { storage, coordinators } = this.local.layout;
    const series = new Map<string, number>();
    for (const { name: instance, metricsPort } of [...storage, ...coordinators]) {
      const response = await fetch(`http://127.0.0.1:${metricsPort}/metrics`).catch(() => undefined);
      series.set(`up{instance="${instance}"}`, Number(response !== undefined));
      for (const [, name = '', labels, value] of ((await response?.text()) ?? '').matchAll(
        /^(\w+)\{(.*)\} (\S+)/gm,
      )) {
        const isTime = name.endsWith('_time') && Number(value) > 0;
        const shift = isTime ? NOW_MINUTES * 60 - Date.now() / 1_000 : 0;
        series.set(`${name}{instance="${instance}",${labels}}`, Number(value) + shift);
      }
    }
    return series;
  }

  /** Whether the alert fires if the metrics change from `before` to `after`, and then go on like that for 20 minutes. */
  async fires(alert: string, before: Scrape, after: Scrape): Promise<boolean> {
    const { expr, for: lasts } = must(ALERTS[alert], alert);
    const used = new Set(expr.match(/\w+/g));
    const input = [...new Set([...before.keys(), ...after.keys()])].flatMap((series) => {
      const [name = ''] = series.split('{');
      const [from, to] = [before.get(series), after.get(series)];
      const step = /_(total|duration_count)$/.test(name) ? Math.max(0, (to ?? 0) - (from ?? 0)) : 0;
      const values = `_x${NOW_MINUTES - 10} ${from === undefined ? '_x10' : `${from}x9`} ${to === undefined ? 'stale' : `${to}+${step}x20`}`;
      return used.has(name) ? { series, values } : [];
    });
    const query = { expr: 'ALERTS{alertstate="firing"}', eval_time: `${NOW_MINUTES + 20}m`, exp_samples: [] };
    const documents = {
      'rules.yaml': { groups: [{ name: alert, rules: [{ alert, expr, for: lasts }] }] },
      'test.yaml': {
        rule_files: ['rules.yaml'],
        evaluation_interval: '10m',
        tests: [{ interval: '1m', input_series: input, promql_expr_test: [query] }],
      },
    };
    for (const [name, document] of Object.entries(documents))
      writeFileSync(join(this.folder, name), JSON.stringify(document));
    const { code, output } = await run(must(PROMTOOL, 'promtool'), ['test', 'rules', 'test.yaml'], {
      cwd: this.folder,
    });
    if (code !== 0 && !output.includes(`alertname="${alert}"`)) throw new Error(output);
    return code !== 0;
  }
}

function writeAccess(folder: string, names: readonly string[]): void {
  const grants = [{ buckets: ['*'], may: ['read', 'write', 'list', 'admin'] }];
  const tokens = names.map((name) => ({ name, sha256: hash('sha256', name, 'hex'), grants }));
  writeFileSync(join(folder, 'access.json'), JSON.stringify({ tokens }));
}

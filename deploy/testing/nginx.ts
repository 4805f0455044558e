import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { onTestFinished } from 'vitest';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { type Labels, manifestsIn } from './manifests.ts';

export const NGINX = findProgram('nginx');

/** Settings of ingress-nginx by their names in annotations and in its ConfigMap, with the controller's defaults. */
const DEFAULTS = {
  'proxy-next-upstream': 'error timeout',
  'proxy-buffer-size': '4k',
  'proxy-buffers-number': '4',
  'proxy-busy-buffers-size': '8k',
  'proxy-body-size': '1m',
  'proxy-read-timeout': '60',
  'large-client-header-buffers': '4 8k',
  'ignore-invalid-headers': 'true',
};

const manifest = (file: string) =>
  must(
    manifestsIn(readFileSync(join(import.meta.dirname, '../kustomize/components/ingress', file), 'utf8'))[0],
    file,
  );

/** The settings from the annotations of the component's Ingress. */
export const ANNOTATED: Labels = Object.fromEntries(
  Object.entries(manifest('ingress.yaml').metadata.annotations ?? {}).map(([name, value]) => [
    name.replace('nginx.ingress.kubernetes.io/', ''),
    value,
  ]),
);

/** Those settings, plus the component's patch for the controller's ConfigMap. */
export const SHIPPED: Labels = { ...ANNOTATED, ...manifest('ingress-nginx-settings.yaml').data };

/** Runs nginx until the test ends, configured as ingress-nginx would. The first upstream port is tried first. Returns its URL. */
export async function startNginx(settings: Labels, upstreams: readonly number[]): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-nginx-'));
  // Under root, the worker runs as another user.
  chmodSync(directory, 0o755);
  const [port = 0] = await freePorts(1);
  writeFileSync(join(directory, 'nginx.conf'), configOf(settings, port, upstreams));
  const nginx = spawn(must(NGINX, 'nginx'), ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr'], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let log = '';
  nginx.stderr.on('data', (chunk: Buffer) => (log += chunk));
  const ended = once(nginx, 'close');
  onTestFinished(async () => {
    nginx.kill();
    await ended;
    rmSync(directory, { recursive: true });
  });
  const url = `http://127.0.0.1:${port}`;
  await until('nginx listens', async () => nginx.exitCode !== null || (await fetch(url)).status === 404);
  if (nginx.exitCode !== null) throw new Error(`nginx did not start: ${log}`);
  return url;
}

function configOf(settings: Labels, port: number, upstreams: readonly number[]): string {
  const unknown = Object.keys(settings).filter((name) => !(name in DEFAULTS));
  if (unknown.length > 0) throw new Error(`no nginx directive is known for ${unknown.join(', ')}`);
  const config = { ...DEFAULTS, ...settings };
  const servers = upstreams.map(
    (each, i) => `server 127.0.0.1:${each} max_fails=0${i === 0 ? '' : ' backup'};`,
  );
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  );
  return `daemon off;
pid nginx.pid;
error_log stderr;
events {}
http {
  access_log off;
  ${temporary.join(' ')}
  large_client_header_buffers ${config['large-client-header-buffers']};
  ignore_invalid_headers ${config['ignore-invalid-headers'] === 'true' ? 'on' : 'off'};
  upstream circlet { ${servers.join(' ')} keepalive 32; }
  server {
    listen 127.0.0.1:${port};
    location / { return 404; }
    location ${manifest('ingress.yaml').spec.rules[0].http.paths[0].path}/ {
      proxy_pass http://circlet;
      proxy_http_version 1.1;
      proxy_set_header Host $host;
      proxy_set_header Connection "";
      proxy_buffering off;
      proxy_buffer_size ${config['proxy-buffer-size']};
      proxy_buffers ${config['proxy-buffers-number']} ${config['proxy-buffer-size']};
      proxy_busy_buffers_size ${config['proxy-busy-buffers-size']};
      proxy_next_upstream ${config['proxy-next-upstream']};
      proxy_read_timeout ${config['proxy-read-timeout']}s;
      client_max_body_size ${config['proxy-body-size']};
    }
  }
}
`;
}

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { must } from '@circlet/shared/assert.ts';
import { startS3Server } from '@circlet/storage/testing/s3-server.ts';
import { onTestFinished, vi } from 'vitest';
import { parse } from 'yaml';
import { issue, newAuthority, newKey } from '../../../cli/src/kubernetes/authority.ts';
import { type Changes, circlet, connected, deploy } from './overlay.ts';
import {
  CONTROL_PLANE,
  DRILL_NAMESPACE,
  INIT_OPTIONS,
  OVERLAY,
  REGISTRY,
  SHARED_CLASS,
  TAG,
} from './settings.ts';
import { commands, kubectl, manual, sh, deleteNamespace } from './shell.ts';

/** The name of the backup in the manual's examples. */
export const EXAMPLE = '2026-12-17T060000Z';

/** The network policies allow neither port, so an overlay has to open the one that it uses. */
const PORT = 9000;
const READ_ONLY_PORT = 9001;

interface Store {
  /** What the manual adds to the overlay for this store. */
  readonly changes: Changes;
  /** The attempts to write through the read-only port. */
  readonly refused: readonly string[];
}

/** Deploys, and starts an S3 store with a private CA. The overlay may write to it, and the scenario's `AWS_*` variables only read. */
export async function provideS3(): Promise<Store> {
  await deploy();
  const s3 = await startS3Server();
  onTestFinished(s3.stop);
  const [authority, key] = [await newAuthority('s3'), newKey()];
  const cert = await issue(authority, { secret: 's3', names: [CONTROL_PLANE], usages: ['server auth'] }, key);
  const bundle = join(OVERLAY, 's3-ca.crt');
  writeFileSync(bundle, authority.certificate);

  const refused: string[] = [];
  for (const port of [PORT, READ_ONLY_PORT]) {
    const relay = createServer({ key, cert }, (incoming, response) => {
      const { method, url: path, headers } = incoming;
      if (port === READ_ONLY_PORT && method !== 'GET' && method !== 'HEAD') {
        refused.push(`${method} ${path}`);
        response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>');
        return;
      }
      const passOn = (error: Error | null) => error && response.destroy(error);
      const outgoing = request(s3.env.AWS_ENDPOINT_URL, { method, path, headers }, (reply) =>
        pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers), passOn),
      );
      incoming.pipe(outgoing.on('error', passOn));
    });
    await once(relay.listen(port, CONTROL_PLANE), 'listening');
    onTestFinished(() => relay.close().closeAllConnections());
  }
  const env = {
    ...s3.env,
    AWS_ENDPOINT_URL: `https://${CONTROL_PLANE}:${READ_ONLY_PORT}`,
    AWS_CA_BUNDLE: bundle,
  };
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);

  await manual('CIRCLET_BACKUP_URL', {
    'eu-west-1': `$AWS_REGION\nAWS_ENDPOINT_URL=https://${CONTROL_PLANE}:${PORT}\nAWS_CA_BUNDLE=/ca/backup/ca.crt`,
    'ID=...': 'ID=$AWS_ACCESS_KEY_ID',
    'KEY=...': 'KEY=$AWS_SECRET_ACCESS_KEY',
  });
  const entries = {
    configMapGenerator: commands('name: circlet-backup-ca'),
    patches: commands(`port: ${PORT}`),
  };
  return { changes: { components: ['backup-s3'], entries }, refused };
}

/** What the manual adds to the overlay for backups on a volume. Nothing, if the cluster has no class for one. */
export function backupVolume(): Changes {
  return SHARED_CLASS === undefined ? {} : { components: ['backup'] };
}

/** Runs the daily job now, waits for this end, and returns its log. */
export async function runBackupJob(end: 'Complete' | 'Failed' = 'Complete'): Promise<string> {
  const job = await kubectl(`create job backup-${Date.now()} --from=cronjob/circlet-backups -o name`);
  await kubectl(`wait --for=condition=${end} --timeout=4m ${job}`);
  return await kubectl(`logs ${job}`);
}

/** Returns the cluster backups with this status in the output of `circlet backup`, oldest first. */
export function namesIn(listing: string, status = 'complete'): string[] {
  return listing.match(new RegExp(String.raw`^\d{4}-\S+(?=.* ${status}\b)`, 'gm')) ?? [];
}

export const newestBackup = async () => must(namesIn(await circlet('backup')).at(-1), 'a backup is listed');

export async function endDrill(): Promise<void> {
  await deleteNamespace(DRILL_NAMESPACE);
  await sh('rm -rf drill');
}

/** Runs the manual's drill, which writes the overlay `drill`. */
export async function startDrill(backup: string): Promise<void> {
  onTestFinished(endDrill);
  const options = `--namespace ${DRILL_NAMESPACE} --registry ${REGISTRY} --tag ${TAG} --trial ${INIT_OPTIONS}`;
  await manual(
    'init drill',
    { '--namespace drill': options, [`s3://backups/shop/${EXAMPLE}`]: backup },
    'backup',
  );
}

/** Runs a script once the cluster of the overlay `drill` is healthy. */
export const inDrill = (script: string) => connected(script, 'drill');

/** The manual's settings for the restore of a whole cluster, cut down to three pods. */
export function restoring(time: string): string[] {
  const changes = { [EXAMPLE]: time, ',storage-3,storage-4,storage-5': '' };
  return parse(commands('RESTORE_BACKUP', changes, 'backup')).literals;
}

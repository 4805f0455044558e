import { globSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { COVERED_BY_OTHER_PARTS } from '@circlet/shared/api/backup-gaps.ts';
import type { NodeList } from '@circlet/shared/api/cluster.ts';
import { degradedGuarantee } from '@circlet/shared/protocol/operator-node/backup.ts';
import { areTorn } from '@circlet/storage/backup/catalog.ts';
import { findNamedBackup } from '@circlet/storage/backup/find-backup.ts';
import { gapsIn } from '@circlet/storage/backup/read-backup.ts';
import { restoreBackup } from '@circlet/storage/backup/restore-backup.ts';
import { DEFAULT_ENGINE } from '@circlet/storage/engines/data-directory.ts';
import { fetchJson } from './actual-shape.ts';
import { secretsIn } from './embedded.ts';

/** `circlet dev --restore`: a cluster with a backup's data, secrets of its own, and no backup location. */

const POLL_MS = 100;
const PROGRESS_EVERY_MS = 5_000;

const say = (line: string): void => void process.stderr.write(`${line}\n`);

/** Restores the first node, from which the others refill, so the backup is read once and restored whole or not at all. */
export async function restoreInto(dataDir: string, location: string): Promise<void> {
  if (globSync(`*/${DEFAULT_ENGINE.files.name}`, { cwd: dataDir }).length > 0)
    throw new Error(
      `${dataDir} already has a cluster's data: restore to a new --data, or start that cluster without --restore`,
    );
  const backup = await findNamedBackup(location);
  if (backup.kind === 'node')
    say('This is the backup of one node, so it lacks the keys that only other nodes had.');
  else if (backup.isDegraded) say(`The backup is degraded. ${degradedGuarantee(backup.missing)}`);
  if (areTorn(backup.parts)) say('The backup may hold half a transaction.');
  const gaps = gapsIn(backup.parts);
  if (gaps !== undefined)
    say(`Warning: ${gaps}.${backup.kind === 'cluster' ? ` ${COVERED_BY_OTHER_PARTS}` : ''}`);
  const { clusterKey } = secretsIn(dataDir);
  const keys = await restoreBackup(DEFAULT_ENGINE, {
    parts: backup.parts,
    dataDir: join(dataDir, 'storage-0'),
    clusterKey,
  });
  say(`Restored ${keys} keys from ${location}, including deleted and expired ones, which stay hidden.`);
}

/** Reads fail until the nodes have compared their data. */
export async function untilRefilled(url: string): Promise<void> {
  for (let shownMs = performance.now(); ; await sleep(POLL_MS)) {
    const nodes = (await fetchJson<NodeList>(`${url}/v1/cluster/nodes`))?.nodes;
    if (nodes === undefined) continue;
    if (nodes.every(({ state }) => state === 'active')) return;
    if (performance.now() - shownMs < PROGRESS_EVERY_MS) continue;
    shownMs = performance.now();
    const counts = nodes.map(({ keys }) => keys ?? 0);
    say(`copied ${Math.min(...counts)} of ${Math.max(...counts)} keys to the other replicas`);
  }
}

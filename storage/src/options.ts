import { allowedHosts } from '@circlet/shared/config/allowed-hosts.ts';
import {
  clusterOptions,
  foundingOptions,
  metricsHost,
  podName,
} from '@circlet/shared/config/cluster-options.ts';
import { flag, integer, text } from '@circlet/shared/config/options.ts';
import { WEIGHT_MAX, ZONE } from '@circlet/shared/ring/topology.ts';
import { CLUSTER_BACKUP_NAME } from './backup/names.ts';

export const DATA_DIR_HELP =
  'Data directory, for this node only. It is created if missing, and must survive restarts.';

export const storageOptions = {
  name: podName,
  ...clusterOptions,
  ...foundingOptions,
  zone: text({
    pattern: ZONE,
    expected: 'letters, digits, dots and dashes, 63 at most',
    fallback: 'default',
    help: 'Failure zone of this node; the replicas of a key are spread over zones, and the node prefers the NATS server there. It applies when the node joins, or at any start with --joins-by-itself.',
  }),
  weight: integer({
    min: 1,
    max: WEIGHT_MAX,
    fallback: 1,
    help: "This node's share of the data when it joins, relative to a node of weight 1.",
  }),
  joinsByItself: flag({
    help: 'Join the cluster when the disk is empty, and apply a changed --zone, without "circlet cluster". Use it under an orchestrator such as Kubernetes.',
  }),
  engine: text({
    pattern: /^(?:sqlite|rocksdb|memory)$/,
    expected: 'sqlite, rocksdb or memory',
    fallback: 'sqlite',
    help: 'Storage engine: sqlite, rocksdb or memory (docs/operations/engines.md). A data directory keeps the engine that created its store. The memory engine ignores it, and writes nothing to disk: a restarted node is empty, and the other replicas refill it.',
  }),
  dataDir: text({ fallback: '', help: `${DATA_DIR_HELP} Every engine but memory needs it.` }),
  cacheKib: integer({
    min: 0,
    max: 64 * 1024 * 1024,
    fallback: 0,
    help: "The most that the engine's cache may take, in KiB. 0 takes half of the container's memory limit above 384 MiB (448 MiB with rocksdb), or 64 MiB without a limit. SQLite uses at most 16 MiB of it until its file exceeds 1 GiB.",
  }),
  hintKeysMax: integer({
    min: 0,
    max: 1_000_000_000,
    fallback: 1_000_000,
    help: 'Limit on the keys stored as hints for other nodes. Further hints are refused; stored ones are never dropped.',
  }),
  hintMibMax: integer({
    min: 0,
    max: 1024 * 1024 * 1024,
    fallback: 10 * 1024,
    help: 'Limit on the MiB stored as hints for other nodes. Leave this much free on the disk.',
  }),
  antiEntropySeconds: integer({
    min: 0,
    max: 86_400,
    fallback: 5,
    help: 'Seconds between comparisons with another owner. 0 turns off anti-entropy, catching up without hints, the scrub and reap rounds, so deleted data is never removed.',
  }),
  repairKibPerSecond: integer({
    min: 1,
    max: 1024 * 1024,
    fallback: 8 * 1024,
    help: 'Rate limit for anti-entropy and for catching up without hints, in KiB per second. If you set this option, moves and refills get a separate limit of the same size. Otherwise they use the time that requests leave.',
  }),
  diskIops: integer({
    min: 100,
    max: 10_000_000,
    fallback: 3_000,
    help: 'Operations per second that the data volume allows. On a busy node, background work takes what requests leave of 70% of them. Raise it for a faster disk, to speed up refills and moves.',
  }),
  scrubRowsPerSecond: integer({
    min: 1,
    max: 1_000_000,
    fallback: 500,
    help: 'Rows per second that the scrub reads to verify their checksums. It reads at most 2 KiB per row on average, or 1 MiB per second if that is more.',
  }),
  reapSeconds: integer({
    min: 60,
    max: 365 * 86_400,
    fallback: 86_400,
    help: 'Seconds between reap rounds, which remove deleted data. A large store can need longer. Idempotency keys are remembered for at least this long. Use the same value on all nodes.',
  }),
  backupDir: text({
    fallback: '',
    help: 'Directory for backups, on a different volume from the data. Nodes that share it make cluster backups. Without it or --backup-url, the node makes no backups.',
  }),
  backupUrl: text({
    pattern: /^s3:\/\/[^/]/,
    expected: 's3://BUCKET or s3://BUCKET/PREFIX',
    fallback: '',
    help: 'Place for backups in an S3-compatible store, instead of --backup-dir. The variables AWS_* give the endpoint and credentials (docs/operations/backup.md).',
  }),
  backupEveryHours: integer({
    min: 0,
    max: 10_000,
    fallback: 24,
    help: 'Hours between automatic backups. With 0, only "circlet backup" starts one, except that on Kubernetes a location without a backup gets one at once.',
  }),
  backupKeep: integer({
    min: 1,
    max: 10_000,
    fallback: 7,
    help: 'Number of complete cluster backups to keep. Degraded and failed backups never displace them.',
  }),
  foundEmpty: flag({
    help: 'Create an empty cluster even if there are backups or set-aside stores of an earlier one. Without it, initial members that have all lost their disks wait for a restore.',
  }),
  allowedHosts,
  metricsHost,
  metricsPort: integer({
    min: 0,
    max: 65535,
    fallback: 0,
    help: 'Port for health checks and metrics. 0 picks a free port and logs it.',
  }),
} as const;

export const restoreOnlyOptions = {
  newSecrets: flag({ help: 'Accept a named backup that was made with another cluster name or cluster key.' }),
  despiteBackup: text({
    pattern: CLUSTER_BACKUP_NAME,
    expected: 'the time in the name of a backup, such as 2026-12-17T060000Z',
    fallback: '',
    help: 'With --if-any, restore although another incarnation of this cluster has made later backups, up to this one.',
  }),
  allowTorn: flag({
    help: 'Create a cluster from backups that may hold half a transaction: a torn cluster backup, or the backups of single nodes.',
  }),
  mergeForeign: flag({
    help: "Merge the rows into a cluster of another incarnation, where the backup's writes and deletes then replace values. Without it, the node drops such rows.",
  }),
} as const;

/** The options of the `restore` command. */
export const restoreOptions = {
  name: podName,
  cluster: clusterOptions.cluster,
  secretsFile: clusterOptions.secretsFile,
  dataDir: text({ help: DATA_DIR_HELP }),
  engine: storageOptions.engine,
  backupDir: storageOptions.backupDir,
  backupUrl: storageOptions.backupUrl,
  ...foundingOptions,
  ...restoreOnlyOptions,
} as const;

import {
  clusterOptions,
  foundingOptions,
  metricsHost,
  podName,
} from '@circlet/shared/config/cluster-options.ts';
import { flag, integer, text } from '@circlet/shared/config/options.ts';
import { WEIGHT_MAX, ZONE } from '@circlet/shared/ring/topology.ts';

export const DATA_DIR_HELP = 'Directory of this pod alone; it is created, and must survive restarts.';

export const storageOptions = {
  name: podName,
  ...clusterOptions,
  ...foundingOptions,
  zone: text({
    pattern: ZONE,
    expected: 'letters, digits, dots and dashes, 63 at most',
    fallback: 'default',
    help: 'Where this pod stands, when it joins a cluster that exists, or arranges itself (--joins-by-itself): copies of a key lie in different zones.',
  }),
  weight: integer({
    min: 1,
    max: WEIGHT_MAX,
    fallback: 1,
    help: 'How much this pod is to have when it joins, as a multiple of what one of weight 1 has.',
  }),
  joinsByItself: flag({
    help: 'Whether members take this pod in when it comes with an empty disk, and believe it when it stands in another zone, without "circlet cluster": where something else decides how many there are, and where.',
  }),
  engine: text({
    pattern: /^(?:sqlite|memory)$/,
    expected: 'sqlite or memory',
    fallback: 'sqlite',
    help: 'Storage engine: sqlite, or memory. The memory engine writes nothing to disk: a restarted pod is empty, and the other replicas refill it.',
  }),
  dataDir: text({ fallback: '', help: `${DATA_DIR_HELP} The sqlite engine needs it.` }),
  cacheKib: integer({
    min: 1024,
    max: 64 * 1024 * 1024,
    fallback: 64 * 1024,
    help: 'SQLite page cache, KiB. Reads of keys outside it cost a disk read; it is most of what the pod takes.',
  }),
  hintKeysMax: integer({
    min: 0,
    max: 1_000_000_000,
    fallback: 1_000_000,
    help: 'Keys held for other nodes before this one answers busy to further hints. A held one is never dropped.',
  }),
  hintMibMax: integer({
    min: 0,
    max: 1024 * 1024 * 1024,
    fallback: 10 * 1024,
    help: 'MiB of keys and states held for other nodes before this one answers busy to whatever adds to them. Leave the disk room for it.',
  }),
  antiEntropySeconds: integer({
    min: 0,
    max: 86_400,
    fallback: 5,
    help: 'How often one of the other owners is compared with; 0 turns background repair, scrub and reap rounds off: then nothing that was deleted ever leaves the disks.',
  }),
  repairKibPerSecond: integer({
    min: 1,
    max: 1024 * 1024,
    fallback: 8 * 1024,
    help: 'What anti-entropy may send to other nodes, KiB a second.',
  }),
  scrubRowsPerSecond: integer({
    min: 1,
    max: 1_000_000,
    fallback: 500,
    help: 'Rows that are read again to verify their checksums, a second: a million take half an hour. Large rows take longer: 1 MiB a second, or 2 KiB for each of these.',
  }),
  reapSeconds: integer({
    min: 60,
    max: 365 * 86_400,
    fallback: 86_400,
    help: 'How far apart the rounds are that take away what was deleted, and so how long the repeat of a request is known for one at least. Give all pods the same.',
  }),
  backupDir: text({
    fallback: '',
    help: 'Directory for backups, on another volume than the data; pods may share it. Empty: this pod makes none.',
  }),
  backupEveryHours: integer({
    min: 0,
    max: 10_000,
    fallback: 24,
    help: 'How old the last backup may become before the next is made; 0 leaves it to "circlet backup".',
  }),
  backupKeep: integer({
    min: 1,
    max: 10_000,
    fallback: 7,
    help: 'How many backups of this pod are kept: older ones are deleted when a new one is whole.',
  }),
  metricsHost,
  metricsPort: integer({
    min: 0,
    max: 65535,
    fallback: 0,
    help: 'Port for health and metrics; 0 takes any free one and logs it.',
  }),
} as const;

/** What `restore` has to be told. */
export const restoreOptions = {
  name: podName,
  cluster: clusterOptions.cluster,
  secretsFile: clusterOptions.secretsFile,
  dataDir: text({ help: DATA_DIR_HELP }),
} as const;

import { spawnSync } from 'node:child_process';

/**
 * `npm run audit`: exits with 1 if a production dependency has a known high or critical vulnerability, and with 2
 * if the registry gave no report, as a mirror may not.
 */
interface Report {
  readonly metadata?: { readonly vulnerabilities: Readonly<Record<string, number>> };
  readonly vulnerabilities?: Readonly<Record<string, { readonly severity: string; readonly range: string }>>;
}

const { stdout } = spawnSync('npm', ['audit', '--omit=dev', '--json'], { encoding: 'utf8' });
const report = read(stdout);
if (report?.metadata === undefined) {
  process.stderr.write('NOT AUDITED: the registry returned no audit report, so no dependency was checked.\n');
  process.exitCode = 2;
} else {
  const serious = Object.entries(report.vulnerabilities ?? {}).filter(([, { severity }]) =>
    ['high', 'critical'].includes(severity),
  );
  for (const [name, { severity, range }] of serious)
    process.stderr.write(`${name} ${range}: ${severity}. Run "npm audit" for details\n`);
  if (serious.length > 0) process.exitCode = 1;
}

function read(text: string): Report | undefined {
  try {
    return JSON.parse(text) as Report;
  } catch {
    return undefined;
  }
}

import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { noteExpiry } from '../output/expiry.ts';
import { explaining, usageFailure } from '../output/failure.ts';
import { sayError, writeJson } from '../output/terminal.ts';
import { rethrowAfterWrite } from '../output/write-result.ts';
import { mentionOtherKey } from '../support/other-kind.ts';
import { type AtomicOption, addAtomicOption } from '../support/atomic-option.ts';
import { checkedName } from '../support/name-checks.ts';
import {
  addQuorumOptions,
  addRetryOption,
  clientFrom,
  type GlobalOptions,
  parseEtag,
  parseTtl,
  type QuorumOptions,
} from '../support/settings.ts';
import { withRetry } from '../support/with-retry.ts';

interface Options extends GlobalOptions, QuorumOptions, AtomicOption {
  readonly ttl: number;
  readonly ifMatch?: string;
  readonly retryFor: number;
}

export function addTouch(program: Command): void {
  const command = program
    .command('touch')
    .summary('change when a key expires')
    .description(
      'Give the value of a key a new lifetime, without rewriting it. A key without a value stays without one (exit code 3).',
    )
    .argument('<bucket>')
    .argument('<key>')
    .requiredOption(
      '--ttl <duration>',
      'expire the value this long from now: 90s, 15m, 24h, 30d; 0s keeps it for ever',
      parseTtl,
    )
    .option('--if-match <etag>', 'with --atomic: only if the key has this ETag or revision=N', parseEtag);
  addAtomicOption(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string) => {
    process.exitCode = await touch(bucket, key, command.optsWithGlobals<Options>());
  });
}

async function touch(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const name = checkedName(bucket, key);
  const { ttl, atomic, ifMatch } = options;
  if (ifMatch !== undefined && atomic !== true) throw usageFailure('--if-match needs --atomic.');
  const client = clientFrom(options);
  const attempt = () => client.touch(bucket, key, { ttlSeconds: ttl, atomic, ifMatch });
  const touched = await explaining(
    `touch ${name}`,
    withRetry(attempt, options.retryFor),
    'It is safe to run it again.',
  );
  if (options.o === 'json') {
    const { ttlSeconds, expiresAt } = touched ?? {};
    await writeJson({ bucket, key, existed: touched !== undefined, ttlSeconds, expiresAt }).catch(
      rethrowAfterWrite,
    );
  } else if (touched !== undefined) noteExpiry(touched);
  if (touched === undefined) sayError(`${name} not found.`);
  await mentionOtherKey(client, bucket, key, options, 'touch');
  return touched === undefined ? EXIT.notFound : EXIT.ok;
}

import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { noteExpiry } from '../output/expiry.ts';
import { explaining } from '../output/failure.ts';
import { sayError, writeJson } from '../output/terminal.ts';
import { rethrowAfterWrite } from '../output/write-result.ts';
import { hintAtAtomicKey } from '../support/atomic-hints.ts';
import { type AtomicOption, addAtomicOption } from '../support/atomic-option.ts';
import { checkedName } from '../support/name-checks.ts';
import {
  addQuorumOptions,
  addRetryOption,
  clientFrom,
  type GlobalOptions,
  parseTtl,
  type QuorumOptions,
} from '../support/settings.ts';
import { withRetry } from '../support/with-retry.ts';

interface Options extends GlobalOptions, QuorumOptions, AtomicOption {
  readonly ttl: number;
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
    );
  addAtomicOption(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string) => {
    process.exitCode = await touch(bucket, key, command.optsWithGlobals<Options>());
  });
}

async function touch(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const name = checkedName(bucket, key);
  const client = clientFrom(options);
  const attempt = () => client.touch(bucket, key, { ttlSeconds: options.ttl, atomic: options.atomic });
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
  if (touched !== undefined) return EXIT.ok;
  sayError(`${name} not found.`);
  await hintAtAtomicKey(client, bucket, key, options, 'touch');
  return EXIT.notFound;
}

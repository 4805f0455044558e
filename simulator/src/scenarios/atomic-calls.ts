import type {
  AtomicAction,
  AtomicCondition,
  AtomicResult,
  RequestIdentity,
} from '@circlet/coordinator/core/atomic/contract.ts';
import { encodeBody } from '@circlet/coordinator/core/request/body.ts';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { encodePatch } from '@circlet/shared/atomic/patch-codec.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { siphash } from '@circlet/shared/hash/siphash.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Answer } from '../checks/atomic/history.ts';
import type { Command } from '../checks/atomic/model.ts';
import { contentOf } from '../checks/atomic/stored.ts';
import type { World } from '../world/world.ts';

// Translates between the commands and answers of the checker and the requests and results of a coordinator.

/** A client's Idempotency-Key and Circlet-Sequence. */
export interface Writer {
  readonly idempotencyKey: string;
  readonly sequence?: number;
  /** Circlet-Retry: an earlier attempt has an unknown outcome. */
  readonly isRetry?: boolean;
  /** Circlet-Idempotency-TTL. */
  readonly retryForMs?: number | undefined;
}

const text = new TextEncoder();
const VALUE_BYTES_MAX = 65_536;

export function atomicKeyNamed(name: string, bucket = 'bucket'): FullKey {
  return atomicKey(text.encode(bucket), text.encode(name));
}

/** Builds the action as the HTTP layer does. Without a command it is a get. */
export function actionOf(
  world: World,
  command: Command | undefined,
  writer: Writer | undefined,
): AtomicAction {
  if (command === undefined) return { kind: 'get' };
  const write = {
    condition: conditionOf(command),
    identity: writer && identityOf(world, command, writer),
  };
  if (command.kind === 'delete') return { kind: 'delete', ...write };
  const { ttlSeconds } = command;
  if (command.kind === 'touch') return { kind: 'touch', ...write, ttlSeconds };
  if (command.kind === 'put') {
    const value = text.encode(JSON.stringify(command.value));
    const body = encodeBody({ contentType: 'application/json', meta: [], value });
    return { kind: 'put', ...write, body, ttlSeconds, ttlIf: command.ttlIf };
  }
  const patch = encodePatch(
    command.edits.map((edit) =>
      edit.op === 'set' ? { op: edit.op, path: edit.path, json: JSON.stringify(edit.value) } : edit,
    ),
  );
  return { kind: 'patch', ...write, patch, ttlSeconds, ttlIf: command.ttlIf, valueBytesMax: VALUE_BYTES_MAX };
}

export function answerOf(result: AtomicResult): Answer {
  if (result.kind === 'found') {
    const { revision, etag, expiresAtMs, body } = result;
    return { kind: 'found', revision, etag, expiresAtMs, content: contentOf(body) };
  }
  if (result.kind !== 'failed') return result;
  const { failure, isFinal = false } = result;
  const { code } = failure;
  if (code === 'precondition_failed') return { kind: 'refused', code, etag: failure.etag, isFinal };
  if (code === 'wrong_type' || code === 'out_of_range') return { kind: 'refused', code, isFinal };
  return { kind: 'outcome' in failure && failure.outcome === 'unknown' ? 'unknown' : 'none' };
}

export function conditionOf({ condition }: Pick<Command, 'condition'>): AtomicCondition | undefined {
  if (condition === undefined) return undefined;
  // An ETag is in quotes.
  if (/^\d+$/.test(condition)) return { kind: 'revision', revision: BigInt(condition) };
  return condition === 'absent' ? { kind: 'absent' } : { kind: 'matches', etags: [condition] };
}

export function identityOf(
  world: World,
  content: object,
  { idempotencyKey, sequence, isRetry, retryForMs }: Writer,
): RequestIdentity {
  const hash = (input: string) => latin1(siphash(world.clusterKey, text.encode(input)), 0, 8);
  return {
    writer: hash(idempotencyKey),
    sequence,
    isRetry,
    retryForMs,
    fingerprint: hash(JSON.stringify(content)),
  };
}

import { unreachable } from '@circlet/shared/assert.ts';
import type { Command, Edit } from '../../checks/atomic/model.ts';
import type { AtomicStep } from '../plan.ts';

const ELEMENTS = ['a', 'b', 'c', 'd', 'e'];

/**
 * Returns what a step writes, or undefined for a get. `etag` is the last one that its client saw. The step's
 * id goes into the value, so that different orders of writes rarely give the same content.
 */
export function commandOf(
  { verb, id, ttlSeconds }: AtomicStep,
  etag: string | undefined,
): Command | undefined {
  const ttl = ttlSeconds === undefined ? {} : { ttlSeconds };
  const put = { kind: 'put', value: id % 3 === 0 ? id : { by: id }, ...ttl } as const;
  const patch = (...edits: Edit[]): Command => ({ kind: 'patch', edits, ...ttl });
  switch (verb) {
    case 'get':
      return undefined;
    case 'put':
      return put;
    case 'create':
      return { ...put, condition: 'absent' };
    case 'replace':
      return { ...put, condition: '*' };
    case 'swap':
    case 'update':
      return { ...put, condition: etag ?? 'absent' };
    case 'delete':
      return { kind: 'delete' };
    case 'release':
      return { kind: 'delete', condition: etag ?? '*' };
    case 'increment':
      return patch({ op: 'increment', path: [], by: id + 1 });
    case 'take':
      return patch({ op: 'increment', path: [], by: -(id + 1), min: 0 });
    case 'edit':
      return patch(...editsOf(id));
    case 'touch':
      return { kind: 'touch', ...ttl };
    case 'renew':
      return { kind: 'touch', condition: etag ?? '*', ...ttl };
    case 'rewrite':
      return { ...put, ttlIf: id % 2 === 0 ? 'no_value' : 'no_expiry' };
    case 'hit':
      return {
        kind: 'patch',
        edits: [{ op: 'increment', path: [], by: id + 1 }],
        ttlIf: 'no_expiry',
        ...ttl,
      };
    default:
      return unreachable(verb);
  }
}

/** The bounded increment comes last, so that its refusal must undo the edits before it. */
function editsOf(id: number): readonly Edit[] {
  return [
    { op: 'set', path: ['by'], value: id },
    { op: id % 3 === 0 ? 'remove' : 'add', path: ['tags'], values: [ELEMENTS[id % ELEMENTS.length] ?? ''] },
    id % 4 === 0 ? { op: 'unset', path: ['note'] } : { op: 'set', path: ['note'], value: [id % 4] },
    { op: 'increment', path: ['count'], by: id % 7 < 4 ? 2 : -1, min: 0, max: 30 },
  ];
}

import { pagesOf } from '@circlet/client/list-keys.ts';
import type { VNode } from 'preact';
import { Link } from '../shell/router.tsx';
import { useSession } from '../shell/session.ts';
import { useLoad } from '../ui/load.ts';
import { Notice } from '../ui/parts.tsx';
import { type KeyName, type KeysAddress, keysHref, kindOf } from './address.ts';

/**
 * The page shows either ordinary or atomic keys, and these notices say that the other kind exists. If their
 * request fails, they show nothing, because the page itself is still right.
 */

/** The page's watch covers only its own kind. */
const POLL = { everyMs: 30_000 };
/** A listing can pass many deleted keys before it finds a live one. */
const LIST_MS_MAX = 2_000;

export function OtherKey({ name }: { readonly name: KeyName }): VNode | null {
  const { circlet } = useSession();
  const other = { ...name, atomic: !name.atomic };
  const { bucket, key, atomic } = other;
  const { data: exists } = useLoad(
    async (signal) => (await circlet.raw.get(bucket, key, { atomic, signal })).siblings.length > 0,
    [circlet, bucket, key, atomic],
    POLL,
  );
  if (!exists) return null;
  return (
    <Notice tone="info" title={`A separate ${kindOf(other)} key has this name.`}>
      <Link to={keysHref(other)}>Open that one</Link>
    </Notice>
  );
}

export function OtherKeys({ address }: { readonly address: KeysAddress }): VNode | null {
  const { circlet } = useSession();
  const other = { ...address, atomic: !address.atomic, cursor: '', siblings: false, key: '', view: '' };
  const { bucket, prefix, atomic } = other;
  const { data: exist } = useLoad(
    async (leaving) => {
      const signal = AbortSignal.any([leaving, AbortSignal.timeout(LIST_MS_MAX)]);
      const pages = pagesOf((cursor) =>
        circlet.raw.keyPage(bucket, { atomic, prefix, cursor, limit: 1, signal }),
      );
      for await (const { keys } of pages) if (keys.length > 0) return true;
      return false;
    },
    [circlet, bucket, prefix, atomic],
    POLL,
  );
  if (!exist) return null;
  return (
    <Notice
      tone="info"
      title={`This ${prefix === '' ? 'bucket' : 'prefix'} has ${kindOf(other)} keys, which are listed separately.`}
    >
      <Link to={keysHref(other)}>Show them</Link>
    </Notice>
  );
}

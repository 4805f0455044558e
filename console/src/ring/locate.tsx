import type { KeyLocation } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { type KeyName, keysHref } from '../keys/address.ts';
import { Link } from '../shell/router.tsx';
import { plural } from '../ui/format.ts';
import { Liveness } from '../ui/liveness.tsx';
import type { Load } from '../ui/load.ts';
import { Card, NodeName, Table } from '../ui/parts.tsx';
import { Empty, Loaded } from '../ui/states.tsx';
import type { RingState } from './ownership.ts';

const ROLES: Readonly<Record<string, string>> = { primary: 'owner', pending: 'future owner' };
const FALLBACKS_SHOWN = 3;

interface LocateProps {
  readonly name: KeyName;
  readonly rename: (name: KeyName) => void;
  readonly location: Load<KeyLocation | undefined>;
  /** Empty unless the token may see them. */
  readonly nodes: RingState['nodes'];
}

/** A key's place on the ring, and its preference list. */
export function Locate({ name, rename, location, nodes }: LocateProps): VNode {
  return (
    <Card
      title="Find a key"
      hint="The hash of a bucket and key is its place on the ring. While an owner is unreachable, the next fallback holds its writes as hints."
    >
      <div class="row ring-fields">
        <label class="field">
          Bucket
          <input
            autocapitalize="off"
            value={name.bucket}
            onInput={({ currentTarget }) => rename({ ...name, bucket: currentTarget.value })}
          />
        </label>
        <label class="field">
          Key
          <input
            autocapitalize="off"
            value={name.key}
            onInput={({ currentTarget }) => rename({ ...name, key: currentTarget.value })}
          />
        </label>
        <label class="check">
          <input
            type="checkbox"
            checked={name.atomic}
            onChange={({ currentTarget }) => rename({ ...name, atomic: currentTarget.checked })}
          />{' '}
          Atomic
        </label>
      </div>
      {name.bucket === '' || name.key === '' ? (
        <Empty>Type a bucket and a key. The key need not exist.</Empty>
      ) : (
        <Loaded load={location} what="the key's place">
          {(found) => found && <Preferences name={name} location={found} nodes={nodes} />}
        </Loaded>
      )}
    </Card>
  );
}

interface PreferencesProps extends Pick<LocateProps, 'name' | 'nodes'> {
  readonly location: KeyLocation;
}

function Preferences({ name, location, nodes }: PreferencesProps): VNode {
  const { vnode, position, preferenceList } = location;
  const fallbacks = name.atomic ? [] : preferenceList.filter(({ role }) => role === 'fallback');
  const shown = [
    ...preferenceList.filter(({ role }) => role !== 'fallback'),
    ...fallbacks.slice(0, FALLBACKS_SHOWN),
  ];
  return (
    <>
      <p>
        The hash <code>{position}</code> is in <strong>vnode {vnode}</strong>.{' '}
        <Link to={keysHref(name)}>Open the key</Link>
      </p>
      <Table label="Preference list">
        <thead>
          <tr>
            <th>Node</th>
            <th>Role</th>
            <th>Status</th>
          </tr>
        </thead>
        <tbody>
          {shown.map(({ node, role, status }) => (
            <tr key={`${role} ${node}`}>
              <th scope="row">
                <NodeName name={node} />
              </th>
              <td>{ROLES[role] ?? role}</td>
              <td>
                <Liveness node={nodes.find((each) => each.name === node) ?? { status }} />
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
      {name.atomic && <p class="muted">An atomic key never uses a fallback.</p>}
      {!name.atomic && fallbacks.length === 0 && <p class="muted">No other node is left to be a fallback.</p>}
      {fallbacks.length > FALLBACKS_SHOWN && (
        <p class="muted">
          The list goes on with {plural(fallbacks.length - FALLBACKS_SHOWN, 'more fallback')}.
        </p>
      )}
    </>
  );
}

import type { ClusterInfo } from '@circlet/client/index.ts';
import { expect, it } from 'vitest';
import { zoneLine } from './zone-line.ts';

const lineOf = (zones: ClusterInfo['zones'], natsZone?: string) =>
  zoneLine({ zones }, [{ name: 'storage-0', zone: 'a', natsZone }]);

it('status says nothing about traffic between zones in a cluster with one zone', () => {
  expect(lineOf(undefined)).toBe('');
});

it('status says that traffic stays in its zone if every process uses the server there', () => {
  expect(lineOf({ coordinator: 'a', nats: 'a' })).toMatch(/^Traffic stays in its zone/);
});

it('status names each cause of traffic between zones', () => {
  expect(lineOf({ coordinator: null, nats: null })).toBe(
    'Traffic crosses zones more than it must: this coordinator has no --zone; the name of its NATS server does not end in @ZONE.\n',
  );
  expect(lineOf({ coordinator: 'a', nats: 'b' }, 'c')).toContain(
    'another zone is used by this coordinator, storage-0.',
  );
  expect(lineOf({ coordinator: 'x', nats: 'x' })).toContain("no node is in this coordinator's zone, x.");
});

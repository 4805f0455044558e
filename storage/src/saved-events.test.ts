import { mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { EventLog } from '@circlet/shared/diagnostics/event-log.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { keepEvents } from './saved-events.ts';

/** A node that has raised the alarm `first`, and stopped. */
function stoppedNode() {
  const folder = temporaryFolder();
  const startAndRaise = (alarm: string) => {
    const log = new EventLog();
    const warnings: string[] = [];
    keepEvents(log, join(folder, 'store.sqlite'), (entry) => warnings.push(entry.event));
    log.recordAlarm('n1', { level: 'alarm', event: alarm }, 1);
    return { events: log.events.map(({ topic }) => topic), warnings };
  };
  startAndRaise('first');
  return { file: join(folder, 'store.sqlite-events'), startAndRaise };
}

const truncate = (file: string) => truncateSync(file, 9);

function flipBit(file: string) {
  const bytes = readFileSync(file);
  bytes[25]! ^= 1;
  writeFileSync(file, bytes);
}

it('a node that restarts has its earlier events', () => {
  expect(stoppedNode().startAndRaise('second')).toEqual({ events: ['first', 'second'], warnings: [] });
});

it.each([
  ['is truncated', truncate],
  ['has a flipped bit', flipBit],
])('a node warns, and starts without its earlier events, if their file %s', (_, damage) => {
  const { file, startAndRaise } = stoppedNode();
  damage(file);
  expect(startAndRaise('second')).toEqual({ events: ['second'], warnings: ['events_unreadable'] });
});

it('a node that cannot save an event warns, and its file keeps the earlier ones', () => {
  const { file, startAndRaise } = stoppedNode();
  mkdirSync(`${file}.new`);
  expect(startAndRaise('unsaved').warnings).toEqual(['events_not_saved']);
  expect(startAndRaise('third').events).toEqual(['first', 'third']);
});

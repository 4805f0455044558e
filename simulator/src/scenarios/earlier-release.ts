import { Coordinator } from '@circlet/coordinator/core/coordinator.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { withoutTail } from '@circlet/shared/testing/messages.ts';
import { StorageNode } from '@circlet/storage/core/node.ts';
import { onTestFinished, vi } from 'vitest';

const AS_SENT_BY = {
  '0.3.0': withoutTail,
  '0.4.0': (message: Message): Message =>
    'capabilities' in message ? { ...message, capabilities: 0b111_1111 } : message,
};

/** Makes the pods in the returned set state the capabilities of an earlier release, until the test ends. */
export function earlier(release: keyof typeof AS_SENT_BY, ...names: readonly string[]): Set<string> {
  const pods = new Set(names);
  for (const machine of [Coordinator.prototype, StorageNode.prototype] as readonly Coordinator[]) {
    // oxlint-disable-next-line typescript/unbound-method -- the spy passes `this`
    const { handle } = machine;
    const spy = vi.spyOn(machine, 'handle').mockImplementation(function (this: Coordinator, event, now) {
      const isEarlier = event.kind === 'message' && pods.has(event.from.name);
      return handle.call(
        this,
        isEarlier ? { ...event, message: AS_SENT_BY[release](event.message) } : event,
        now,
      );
    });
    onTestFinished(() => spy.mockRestore());
  }
  return pods;
}

import { Alarms } from '@circlet/shared/diagnostics/alarms.ts';

/** A process that imports this first raises its alarms after a tenth of the time. Its other clocks stay as they are. */
const SPEED = 10;

// oxlint-disable-next-line typescript/unbound-method -- it is called on an instance below.
const { tick } = Alarms.prototype;
Alarms.prototype.tick = function (this: Alarms, wallMs: number): void {
  for (let i = 0; i < SPEED; i++) tick.call(this, wallMs);
};

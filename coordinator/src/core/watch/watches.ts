import type { Step } from '../step.ts';
import type { WatchPull, WatchRequest } from './contract.ts';

export class Watches {
  private readonly step: Step;

  constructor(step: Step) {
    this.step = step;
  }

  open(_request: WatchRequest): void {}

  pull({ id }: WatchPull): void {
    this.step.respond(id, { kind: 'watchEnded' });
  }

  close(_stream: number): void {}
}

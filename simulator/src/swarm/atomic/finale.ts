import type { Answer } from '../../checks/atomic/history.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import { hasManyRequests } from '../must-succeed.ts';
import type { ClientsOptions } from '../operation.ts';
import type { AtomicStep, AtomicVerb } from '../plan.ts';
import type { AtomicClients } from './clients.ts';

const TIMEOUT_MS = 4_000;
const WAIT_MS_MAX = 600_000;
/** The finale's steps have ids and a writer of their own. */
const FIRST_ID = 100_000;
const WRITER = 9;
/** Counters in the row may take another byte each. */
const SLACK_BYTES = 8;

/** The checks of atomic keys that need a cluster without faults. */
export class AtomicFinale {
  private readonly options: ClientsOptions;
  private readonly clients: AtomicClients;
  private id = FIRST_ID;

  constructor(options: ClientsOptions, clients: AtomicClients) {
    this.options = options;
    this.clients = clients;
  }

  get isIdle(): boolean {
    return this.clients.calls.isIdle;
  }

  /** Resolves the writes of unknown outcome, and reads each key before background repair has finished. */
  resolve(): void {
    this.clients.retryUnresolved();
    this.awaitIdle();
    this.clients.ledgers.forEach((_, key) => this.perform(key, 'get'));
  }

  /** Checks the cost of writes once every owner is authoritative, and ends the history of each key. */
  play(): void {
    this.clients.ledgers.forEach((ledger, key) => {
      this.expect(ledger, this.perform(key, 'get'));
      // These checks do not depend on the faults, so one key in every third seed is enough.
      if (key > 0 || this.options.plan.seed % 3 !== 1) return;
      // A key can leave a slow lead at any moment, which costs a claim and an actor.
      if (this.options.plan.shape.slowPart !== undefined) return;
      this.checkOneClaim(ledger, key);
      this.checkRowSize(ledger, key);
    });
  }

  /** Checks that concurrent writes through all coordinators share one ballot per epoch. */
  private checkOneClaim(ledger: AtomicLedger, key: number): void {
    const { watch, story, plan, blame } = this.options;
    const { world } = story;
    // The faults can have left coordinators that take different nodes for slow, and so choose different leads.
    const isAnySlow = () =>
      world.coordinators.some((via) => world.coordinator(via).members.some(({ isSlow }) => isSlow));
    if (world.until(() => !isAnySlow(), 15_000) === undefined)
      blame('I16', 'a node stays slow in a calm cluster');
    const before = watch.atomic.ballotsOf(ledger);
    const writes = hasManyRequests(plan.shape) ? 2 * world.coordinators.length : 1;
    for (let via = 0; via < writes; via++)
      this.clients.act({ ...this.step(key, 'put'), via }, (answer) => this.expect(ledger, answer));
    this.awaitIdle();
    const epochs = watch.atomic
      .ballotsOf(ledger)
      .slice(before.length)
      .map(({ epoch }) => epoch);
    if (new Set(epochs).size < epochs.length)
      blame('I16', `${ledger.name}: ${writes} writes in a calm cluster made ${epochs.length} claims`);
  }

  /** Checks that the operations of one writer do not make the row grow. */
  private checkRowSize(ledger: AtomicLedger, key: number): void {
    const { watch, story, blame } = this.options;
    const sizeAfter = (writes: number) => {
      for (let i = 0; i < writes; i++)
        this.expect(ledger, this.perform(key, 'replace', { id: FIRST_ID - 1 }));
      story.world.run(50);
      const owners = watch.copies.ownersOf(ledger.key);
      return Math.max(...owners.map((owner) => watch.copies.rowOf(owner, ledger.key)?.bytes.length ?? 0));
    };
    const { newest } = watch.topologies;
    const [before, after] = [sizeAfter(1), sizeAfter(3)];
    if (after > before + SLACK_BYTES && newest === watch.topologies.newest)
      blame('I16', `${ledger.name}: one writer made its row grow from ${before} to ${after} bytes`);
  }

  private expect({ name }: AtomicLedger, answer: Answer | undefined): void {
    if (answer === undefined || answer.kind === 'none' || answer.kind === 'unknown')
      this.options.blame('liveness', `${name}: an operation failed, long after all faults`);
  }

  private perform(key: number, verb: AtomicVerb, changes: Partial<AtomicStep> = {}): Answer | undefined {
    let answer: Answer | undefined;
    this.clients.act({ ...this.step(key, verb), ...changes }, (received) => (answer = received));
    this.awaitIdle();
    return answer;
  }

  private step(atomicKey: number, verb: AtomicVerb): AtomicStep {
    const id = this.id++;
    const retried = { timeoutMs: TIMEOUT_MS, retries: 1, isSequenced: true };
    return { kind: 'atomic', atMs: 0, id, writer: WRITER, atomicKey, via: id, verb, ...retried };
  }

  private awaitIdle(): void {
    if (this.options.story.world.until(() => this.isIdle, WAIT_MS_MAX) === undefined)
      this.options.blame('liveness', 'atomic clients are still waiting, long after all faults');
  }
}

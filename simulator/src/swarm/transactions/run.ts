import { must } from '@circlet/shared/assert.ts';
import { hasIntent } from '@circlet/shared/atomic/register.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { TRANSACTION_KEYS_MAX } from '@circlet/shared/transaction/limits.ts';
import type { Ticks } from '../../checks/atomic/history.ts';
import type { AtomicLedger } from '../../checks/atomic/ledger.ts';
import {
  jointHistoryUntil,
  type Transaction,
  type TransactionAnswer,
} from '../../checks/transactions/history.ts';
import { recordMemberVersions } from '../../checks/transactions/member-versions.ts';
import { whyNotWhole } from '../../checks/transactions/orders.ts';
import { whyNotSerializable } from '../../checks/transactions/serializability.ts';
import type { ClusterBackups } from '../../world/cluster-backups.ts';
import type { AtomicClients } from '../atomic/clients.ts';
import type { ClientsOptions } from '../operation.ts';
import type { TransactionVerb } from '../plan.ts';
import { backedUpShops, checkBackups, scheduleBackups } from './backups.ts';
import { TransactionClients } from './clients.ts';
import { ACCOUNTS, LOCK, NAMES, shopOf, STOCK } from './keys.ts';

const QUIET_MS = 60_000;
const POLL_MS = 50;
const TIMEOUT_MS = 4_000;
/** Above the ids of the plan, and of `AtomicFinale`. */
const FIRST_ID = 200_000;

const isOfShop = ({ parts }: Transaction) => parts.some(({ key }) => key >= STOCK);

/** The transactions of one run, and their checks at its end (invariants 20 to 22). */
export class TransactionRun {
  readonly clients: TransactionClients;
  private readonly options: ClientsOptions;
  private readonly ledgers: readonly AtomicLedger[];
  private readonly backups: ClusterBackups;
  private id = FIRST_ID;

  constructor(
    options: ClientsOptions,
    { ledgers, calls }: AtomicClients,
    ticks: Ticks,
    backups: ClusterBackups,
  ) {
    this.options = options;
    this.ledgers = ledgers;
    this.backups = backups;
    scheduleBackups(options, backups, ledgers);
    recordMemberVersions(ledgers.slice(0, LOCK));
    this.clients = new TransactionClients(options, ledgers, calls, ticks);
    // The get of a sweep expires a value as a client's does, but is not in the history.
    const where = (message: Message) => {
      if (message.kind === 'propose' && message.action === 'get')
        ledgers.find(({ key }) => equalBytes(key, message.key))?.mayExpireBy(message.atMs);
      return false;
    };
    options.story.world.tap({ from: options.story.world.coordinators, kind: 'propose', where }, 'watch');
  }

  /** Checks that all intents go without a request. An intent may need an owner whose row is still being repaired. */
  awaitSettled(): void {
    const { story, watch, blame } = this.options;
    const { world } = story;
    const held = () =>
      this.ledgers.find(({ key }) =>
        watch.copies
          .ownersOf(key)
          .some((owner) => watch.copies.rowOf(owner, key)?.state.siblings.some(hasIntent)),
      );
    const startMs = world.nowMs;
    while (held() !== undefined && world.nowMs < startMs + QUIET_MS) world.run(POLL_MS);
    const isRepairing = this.ledgers.some(({ key }) => watch.corruptRows.wasAnySuspectSince(key, startMs));
    if (held() !== undefined && !isRepairing)
      blame('I21', `${held()?.name} still has an intent after a quiet minute`);
  }

  /** Checks that the keys can be read and written once every owner is authoritative. */
  finish(): void {
    this.expect('read', NAMES);
    this.expect('write', NAMES);
    // A transaction counts towards its coordinator's limit until it is applied.
    this.awaitSettled();
    this.expect('close', ACCOUNTS);
    this.awaitSettled();
    // Every order writes the stock, so it links these reads.
    const others = shopOf(this.options.plan.shape).slice(1);
    for (let i = 0; i < others.length; i += TRANSACTION_KEYS_MAX - 1)
      this.expect('read', [STOCK, ...others.slice(i, i + TRANSACTION_KEYS_MAX - 1)]);
  }

  /** A loss that excuses one key can leave half a transaction, so it ends the history of all keys that are tied to it. */
  checkHistory(): void {
    const history = {
      keys: this.ledgers.slice(0, LOCK).map((ledger) => ledger.history),
      transactions: this.clients.history.filter((each) => !isOfShop(each)),
    };
    const endOf = (key: number) => must(this.ledgers[key], 'an atomic key of the plan').checkedUntil;
    const why = whyNotSerializable(jointHistoryUntil(history, endOf));
    if (why !== undefined) this.options.blame('I20', why);
    checkBackups(this.options, this.backups, this.ledgers);
    this.checkShop();
  }

  private checkShop(): void {
    const { story, blame } = this.options;
    const shop = this.ledgers.slice(STOCK);
    if (shop.length === 0 || shop.some(({ excused }) => excused !== undefined)) return;
    const history = this.clients.history.filter(isOfShop);
    const why = whyNotWhole(history, []);
    if (why !== undefined) return blame('I20', why);
    const whyTorn = whyNotWhole(history, backedUpShops(story.world, this.backups, this.ledgers));
    if (whyTorn !== undefined) blame('I22', whyTorn);
  }

  private expect(verb: TransactionVerb, atomicKeys: readonly number[]): void {
    const id = this.id++;
    let answer: TransactionAnswer | undefined;
    const step = {
      kind: 'transaction',
      atMs: 0,
      id,
      writer: 9,
      via: id,
      verb,
      atomicKeys,
      timeoutMs: TIMEOUT_MS,
      retries: 1,
      readRetries: 1,
    } as const;
    this.clients.act(step, (received) => (answer = received));
    this.options.story.world.until(() => answer !== undefined, QUIET_MS);
    if (answer?.kind !== 'done' && answer?.kind !== 'refused')
      this.options.blame('I21', `a transaction (${verb}) failed, long after all faults`);
  }
}

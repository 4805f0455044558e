import type { Mutant } from './mutant.ts';

const REQUESTER = 'storage/src/core/transfer/requester.ts';
const REFILL = 'storage/src/core/refill/refill.ts';
const LEDGER = 'storage/src/core/hints/hint-ledger.ts';
const EXCHANGE = 'storage/src/core/hints/hint-exchange.ts';
const DISCARD = 'storage/src/core/hints/hint-discard.ts';
const REQUESTER_TEST = 'storage/src/core/transfer/requester.test.ts';
const LEDGER_TEST = 'storage/src/core/hints/hint-ledger.test.ts';
const NODE_TEST = 'storage/src/core/node-hints.test.ts';
const SCENARIOS = 'simulator/src/scenarios/recovery/refill-window.integration.test.ts';

/** Bugs in requesting rows, and in counting hints. */
export const TRANSFER_MUTANTS: readonly Mutant[] = [
  {
    name: 'window-ignores-bytes',
    breaks: 'rule 13: large responses fill the memory of a refilling node',
    file: REQUESTER,
    from: 'request.receivedBytes += partBytes(entry);',
    to: 'partBytes(entry);',
    killedBy: {
      file: REQUESTER_TEST,
      title: 'the window holds many small responses or few large ones, however many peers there are',
    },
  },
  {
    name: 'open-id-is-forgotten',
    breaks: 'rule 3: a source answers an open request twice, with different pages',
    file: REQUESTER,
    from: '>= IDS_PER_PEER / 2',
    to: '>= IDS_PER_PEER * 2',
    killedBy: {
      file: REQUESTER_TEST,
      title: 'a peer gets too few requests to forget the id of one that is open',
    },
  },
  {
    name: 'earlier-source-gets-many',
    breaks: 'rule 13: a source of release 0.5.0 drops most requests of a refill',
    file: REFILL,
    from: 'this.takingMany.has(peer)',
    to: "peer !== ''",
    killedBy: { file: SCENARIOS, title: 'a source of release 0.5.0 gets no request that it would drop' },
  },
  {
    name: 'refill-overfills-inbox',
    breaks: 'rule 13: a refill keeps all responses, however large they turn out',
    file: REFILL,
    from: 'if (this.inbox.isFull && request.waiting === 0) return;',
    to: '',
    killedBy: {
      file: SCENARIOS,
      title: 'a refill drops responses while too many bytes wait, and requests them again',
    },
  },
  {
    name: 'hint-acked-in-part',
    breaks: 'rule 5: a hint is deleted although its owner lacks a part',
    file: EXCHANGE,
    from: 'if (parts === 1) return true;',
    to: 'if (part === parts - 1) return true;',
    killedBy: {
      file: NODE_TEST,
      title: 'an owner acknowledges a state only when it has merged every part of one version',
    },
  },
  {
    name: 'hints-counted-twice',
    breaks: 'rule 6: a change ahead of a count leaves wrong totals',
    file: LEDGER,
    from: '? this.tally : undefined',
    to: '? this.tally : this.tally',
    killedBy: { file: LEDGER_TEST, title: 'a hint that changes during a count is counted once' },
  },
  {
    name: 'move-ignores-uncounted-hints',
    breaks: 'rule 10: reads switch to a new owner whose hints are not counted yet',
    file: LEDGER,
    from: 'if (this.isCounting) return true;',
    to: '',
    killedBy: { file: LEDGER_TEST, title: 'during a count, every vnode may have hints, and a move waits' },
  },
  {
    name: 'uncounted-vnodes-lack-hints',
    breaks: 'rule 7: reads and sweeps overlook the vnodes of uncounted hints',
    file: LEDGER,
    from: 'if (this.isCounting) return [...this.ring.topology.owners.keys()];',
    to: '',
    killedBy: { file: LEDGER_TEST, title: 'during a count, every vnode may have hints, and a move waits' },
  },
  {
    name: 'passes-skip-uncounted-hints',
    breaks: 'rule 10: a target keeps up by passes that skipped uncounted hints',
    file: LEDGER,
    from: 'isMoving && !this.isCounting',
    to: 'isMoving',
    killedBy: { file: LEDGER_TEST, title: 'passes during a count do not show that a target keeps up' },
  },
  {
    name: 'heartbeat-omits-uncounted-hints',
    breaks: 'rule 7: a read skips a holder that is still counting',
    file: LEDGER,
    from: 'if (!this.isCounting) return backlogs;',
    to: 'if (wallMs >= 0) return backlogs;',
    killedBy: {
      file: NODE_TEST,
      title: 'a holder that is counting tells nobody that it has no hints for them',
    },
  },
  {
    name: 'offer-denies-uncounted-hints',
    breaks: 'rule 7: an owner forgets a holder that is still counting',
    file: EXCHANGE,
    from: ' && !this.hints.isCounting',
    to: '',
    killedBy: {
      file: NODE_TEST,
      title: 'a holder that is counting tells nobody that it has no hints for them',
    },
  },
  {
    name: 'preview-omits-uncounted-hints',
    breaks: 'rule 6: a discard deletes hints that its preview did not show',
    file: DISCARD,
    from: '&& hints.isCounting',
    to: '&& hints.held < 0',
    killedBy: {
      file: NODE_TEST,
      title: 'a holder that is counting tells nobody that it has no hints for them',
    },
  },
];

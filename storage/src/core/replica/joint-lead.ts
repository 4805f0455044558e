import { must } from '@circlet/shared/assert.ts';
import { encodeReceipt } from '@circlet/shared/atomic/receipts.ts';
import { encodeValue } from '@circlet/shared/atomic/register.ts';
import { withDot } from '@circlet/shared/causality/history.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import type { Propose } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import type { ProposeAll, ProposeAllReply } from '@circlet/shared/protocol/coordinator-node/joint.ts';
import { NO_STATE } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import type { OperationRefusal } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import { stage, type Staged } from '@circlet/shared/transaction/stage.ts';
import type { Row } from '../store/row.ts';
import {
  claim,
  currentValue,
  isLeading,
  type LeadInput,
  leadInputOf,
  type LeadSetting,
  occasionOf,
  propose,
  rowWith,
  siblingOf,
} from './atomic-lead.ts';

export interface JointSetting extends LeadSetting {
  /** The largest row or value for which the coordinator has memory. */
  readonly bytesMax: number;
  /** Whether another request has waited for the key of this prepare, and goes first. */
  readonly isAwaited: (prepare: Propose) => boolean;
}

export interface ProposeAllResult {
  readonly reply: Omit<ProposeAllReply, 'id'>;
  /** The rows to store, by the position of their command; undefined where nothing changed. */
  readonly rows: readonly (Row | undefined)[];
  /** The last actor serial issued, which the caller must remember. */
  readonly serial: number;
}

export const DECLINED: ProposeAllResult['reply'] = {
  verdict: 'declined',
  entries: [],
  bids: [],
  refusal: undefined,
  receipt: NO_STATE,
  parts: [],
};

/**
 * Handles a `proposeAll` on authoritative rows, as a pure function to the next rows (rule 63):
 *
 *     a key has an intent, or is large        decline
 *     it does not lead all keys               claim the others, also from a healthy lead
 *     an operation refuses the transaction    show why, as a get would
 *     otherwise                               stage an intent in each row, and return the applied states
 */
export function proposeAll(
  rows: readonly (Row | undefined)[],
  request: ProposeAll,
  setting: JointSetting,
): ProposeAllResult {
  const { minter, bytesMax } = setting;
  const declined = { reply: DECLINED, rows: [], serial: minter.serial };
  if (rows.some((row) => (row?.state.length ?? 0) > bytesMax)) return declined;
  let { serial } = minter;
  const inputs = request.commands.map((command, i) => {
    const proposal = { ...command, ...NO_ROUTING, promised: request.promised[i] };
    const input = leadInputOf(rows[i], proposal, { ...setting, minter: { ...minter, serial } });
    serial = input.serial;
    return input;
  });
  const values = inputs.map(({ register }) => currentValue(register, minter));
  if (values.some(({ intent }) => intent !== undefined)) return declined;
  if (!inputs.every(isLeading)) return { ...claimAll(inputs), serial };

  const { key: primary, counters, leaseMs, trace } = request;
  const occasions = inputs.map(occasionOf);
  const id = must(occasions[request.primary], 'a transaction has its primary').tag;
  const keys = inputs.map(({ request: proposal, dot }, index) => {
    const step = {
      kind: 'prepare' as const,
      primary,
      id: index === request.primary ? undefined : id,
      attempt: 0,
      index,
      leaseMs,
      trace,
      listBytes: 0,
      counters,
    };
    const prepare = { ...proposal, step };
    const occasion = must(occasions[index], 'each key has an occasion');
    return {
      current: must(values[index], 'each key has a value'),
      prepare,
      occasion: { ...occasion, attempt: id, isOutOfTurn: setting.isAwaited(prepare) },
      proof: { actor: dot.actor, counter: dot.counter + 1 },
    };
  });
  const result = stage(keys, request.primary);
  if (result === undefined) return declined;
  // The refusal of a retry needs a receipt, which the abort of a two-phase commit records (rule 53).
  const isRetry = request.commands[request.primary]?.isRetry === true;
  if ('verdict' in result) return isRetry ? declined : { ...refuse(inputs, result, request.primary), serial };
  if (result.values.some(({ applied }) => (applied.content?.body.length ?? 0) > bytesMax)) return declined;
  return { ...storeIntents(inputs, result), serial };
}

const NO_ROUTING = { id: 0, deadlineMs: 0, rival: undefined, unavailable: [] };

type Outcome = Omit<ProposeAllResult, 'serial'>;

function claimAll(inputs: readonly LeadInput[]): Outcome {
  const claims = inputs.map((input) => (isLeading(input) ? undefined : claim(input, input.stored)));
  const bids = claims.map((each) => each?.bid);
  return withVotes(inputs, claims, { ...DECLINED, verdict: 'claimed', bids });
}

/**
 * The refusal rests on two keys: the one whose condition fails, and the primary, which has no receipt of this request. The
 * lead gets both, so a voter confirms them as for any read, and an expiry that has caused the refusal is written.
 */
function refuse(inputs: readonly LeadInput[], refusal: OperationRefusal, primary: number): Outcome {
  const gets = inputs.map(({ row, request, setting }, i) =>
    i === primary || i === refusal.index ? propose(row, { ...request, action: 'get' }, setting) : undefined,
  );
  return withVotes(inputs, gets, { ...DECLINED, verdict: 'refused', refusal });
}

function storeIntents(inputs: readonly LeadInput[], { receipt, parts, values }: Staged): Outcome {
  const results = inputs.map((input, i) => {
    const { state, term, dot, stored } = input;
    const { round } = must(stored, 'a lead has a ballot');
    const { staged, applied } = must(values[i], 'each key has its values');
    const { proof } = must(parts[i], 'each key has a part');
    const siblings = [siblingOf(input, proof, encodeValue(term, round, applied))];
    const history = withDot(withDot(state.history, dot), proof);
    // The proof counts as issued. `mint` therefore continues this actor only once the applied value is in the row, and no
    // other write can take its dot.
    const own = { actor: proof.actor, last: proof.counter };
    const row = { ...rowWith(input, encodeValue(term, round, staged), undefined), own };
    return { row, state: encodeState({ ...state, siblings, history }) };
  });
  return withVotes(inputs, results, {
    ...DECLINED,
    verdict: 'staged',
    receipt: encodeReceipt(receipt),
    parts,
  });
}

/** Adds to a reply the states on which the other owners vote. */
function withVotes(
  inputs: readonly LeadInput[],
  results: readonly ({ readonly row: Row | undefined; readonly state: Uint8Array } | undefined)[],
  reply: Outcome['reply'],
): Outcome {
  const entries = inputs.flatMap(({ request: { key } }, i) => {
    const state = results[i]?.state;
    return state === undefined ? [] : { key, state };
  });
  return { reply: { ...reply, entries }, rows: results.map((result) => result?.row) };
}

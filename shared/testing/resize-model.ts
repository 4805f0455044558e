/**
 * Every schedule of one write to one key while N changes (rule 38). The model shares no code with the product.
 *
 * The nodes of the smaller N come first. A node serves only requests of its own epoch, and learns of the chosen one at any
 * time. A coordinator may be in any epoch. The write stands for an accepted Paxos value or a promise too: atomic keys are
 * safe as long as every later majority finds it. Hints and faulty disks are left to the simulator.
 */
export const MISTAKES = [
  'old quorum only',
  'new quorum only',
  'no fetch on growing',
  'no fetch on shrinking',
  'one source on shrinking',
  'no wait for members',
  'quorum not recomputed',
  'quick read in the wave',
] as const;
export type Mistake = (typeof MISTAKES)[number];

const [OLD, FILLING, SWITCHING, NEW, CANCELLED] = [0, 1, 2, 3, 4];

interface State {
  readonly chosen: number;
  readonly epochs: readonly number[];
  /** For each node, how many of its sources it has fetched from in the filling phase. */
  readonly fetched: readonly number[];
  /** The nodes that have the write, one bit each. */
  readonly has: number;
  /** The epoch of the write's current attempt, and the nodes that have acknowledged it. */
  readonly attempt: number;
  readonly acks: number;
  /** A client knows of the write. */
  readonly isAcknowledged: boolean;
}

const majority = (n: number) => Math.floor(n / 2) + 1;
const upTo = (n: number) => Array.from({ length: n }, (_, i) => i);
const countAmong = (n: number, bits: number) => upTo(n).filter((node) => (bits >> node) & 1).length;

/** Returns the number of states, and one in which a strict read can miss the acknowledged write, if there is any. */
export function explore(from: number, to: number, mistake?: Mistake): { states: number; violation?: State } {
  const nodes = upTo(Math.max(from, to));
  const readN = (epoch: number) => (epoch === SWITCHING || epoch === NEW ? to : from);
  const isWave = (epoch: number) => epoch === FILLING || epoch === SWITCHING;
  const writeNs = (epoch: number) => {
    if (!isWave(epoch)) return [readN(epoch)];
    if (mistake === 'old quorum only') return [from];
    return mistake === 'new quorum only' ? [to] : [from, to];
  };
  const sources = nodes.map((node) => {
    if (to > from) return node < from || mistake === 'no fetch on growing' ? [] : upTo(from);
    if (node >= to || mistake === 'no fetch on shrinking') return [];
    return mistake === 'one source on shrinking' ? [to] : nodes.filter((other) => other !== node);
  });
  const replicates = (node: number, epoch: number) => isWave(epoch) || node < readN(epoch);

  function* stepsOfNode(state: State, node: number): Generator<State> {
    const { chosen, epochs, fetched, has, attempt, acks } = state;
    const [epoch = OLD, bit] = [epochs[node], 1 << node];
    if (epoch !== chosen)
      yield { ...state, epochs: epochs.with(node, chosen), has: replicates(node, chosen) ? has : has & ~bit };
    if (!state.isAcknowledged && epoch === attempt && replicates(node, epoch))
      yield { ...state, has: has | bit, acks: acks | bit };
    const done = fetched[node] ?? 0;
    const source = sources[node]?.[done];
    if (source !== undefined && epoch === FILLING && epochs[source] === FILLING)
      yield { ...state, fetched: fetched.with(node, done + 1), has: (has >> source) & 1 ? has | bit : has };
  }

  function* stepsOfClient(state: State): Generator<State> {
    const { chosen, epochs, has, attempt, acks } = state;
    const acknowledged = { ...state, isAcknowledged: true, attempt: 0, acks: 0 };
    if (attempt !== chosen) yield { ...state, attempt: chosen, acks: 0 };
    const need = (n: number) => majority(mistake === 'quorum not recomputed' ? from : n);
    if (writeNs(attempt).every((n) => countAmong(n, acks) >= need(n))) yield acknowledged;
    // An atomic get returns a value that a majority of the owners has (rule 28).
    for (const epoch of new Set(epochs)) {
      const agreeing = upTo(readN(epoch)).filter((node) => epochs[node] === epoch && (has >> node) & 1);
      const isAllowed = !isWave(epoch) || mistake === 'quick read in the wave';
      if (isAllowed && agreeing.length >= majority(readN(epoch))) yield acknowledged;
    }
  }

  function* steps(state: State): Generator<State> {
    const { chosen, epochs, fetched } = state;
    for (const node of nodes) yield* stepsOfNode(state, node);
    if (!state.isAcknowledged) yield* stepsOfClient(state);
    const areAllThere = mistake === 'no wait for members' || epochs.every((epoch) => epoch === chosen);
    const areFilled = nodes.every((node) => fetched[node] === sources[node]?.length);
    if (chosen === OLD || (isWave(chosen) && areAllThere && areFilled))
      yield { ...state, chosen: chosen + 1 };
    if (chosen === FILLING) yield { ...state, chosen: CANCELLED };
  }

  const canMiss = ({ epochs, has }: State) =>
    epochs.some((epoch) => {
      const lacking = upTo(readN(epoch)).filter((node) => epochs[node] === epoch && !((has >> node) & 1));
      return lacking.length >= majority(readN(epoch));
    });

  const zeros = nodes.map(() => 0);
  const open: State[] = [
    { chosen: OLD, epochs: zeros, fetched: zeros, has: 0, attempt: OLD, acks: 0, isAcknowledged: false },
  ];
  const seen = new Set<string>();
  for (let state = open.pop(); state !== undefined; state = open.pop()) {
    if (state.isAcknowledged && canMiss(state)) return { states: seen.size, violation: state };
    for (const next of steps(state)) {
      const { chosen, epochs, fetched, has, attempt, acks, isAcknowledged } = next;
      const key = String.fromCharCode(
        chosen,
        has,
        attempt,
        acks,
        Number(isAcknowledged),
        ...epochs,
        ...fetched,
      );
      if (seen.has(key)) continue;
      seen.add(key);
      open.push(next);
    }
  }
  return { states: seen.size };
}

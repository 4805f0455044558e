import type { Mutant } from './mutant.ts';

const API = 'storage/src/kubernetes/api.ts';
const STOP_ORDER = 'storage/src/kubernetes/stop-order.ts';
const MAJORITY = {
  file: 'storage/src/kubernetes/stop-order.test.ts',
  title: 'no stop takes the majority away from reads or writes',
};
const ONE = {
  file: 'storage/src/kubernetes/stop-order.test.ts',
  title: 'exactly one pod stops if all serve and none has to wait for a full disk, and otherwise none',
};
const SLOTS = {
  file: 'storage/src/kubernetes/stop-order.test.ts',
  title: 'pods without the API stop after a calm minute, and never close together',
};
const TOKEN = {
  file: 'storage/src/kubernetes/api.integration.test.ts',
  title: 'an expired token makes the view unknown, unless there is a spare one',
};
const ORPHAN = {
  file: 'storage/src/kubernetes/api.integration.test.ts',
  title: 'a StatefulSet counts as deleted only if its pods go with it',
};
const REPLACED = {
  file: 'storage/src/kubernetes/stop-order.test.ts',
  title: 'a deleted StatefulSet ends a wait only if no other replaces it soon',
};
const DRAIN = {
  file: 'storage/src/kubernetes/stop-order.test.ts',
  title: 'a drain goes on without the API, even before the node can leave',
};
const END = {
  file: 'storage/src/kubernetes/stop-order.test.ts',
  title: 'a pod without the API stops soon after NATS or all other members have gone',
};

/** Bugs in when a storage pod stops on Kubernetes. */
export const GUARD_MUTANTS: readonly Mutant[] = [
  {
    name: 'guard-takes-401-for-the-end',
    breaks: 'stop guard: an expired token stops the pod',
    file: API,
    from: "403) return 'unknown'",
    to: "403) return 'ending'",
    killedBy: TOKEN,
  },
  {
    name: 'guard-stops-orphans',
    breaks: 'stop guard: pods stop together while their volumes grow',
    file: API,
    from: ' && !isOrphan',
    to: ' && (isOrphan || !isOrphan)',
    killedBy: ORPHAN,
  },
  {
    name: 'guard-awaits-no-replacement',
    breaks: 'stop guard: pods stop together while their StatefulSet is replaced',
    file: STOP_ORDER,
    from: 'deletedMs >= GONE_MS',
    to: 'deletedMs >= 0 && set?.isDeleted === true',
    killedBy: REPLACED,
  },
  {
    name: 'guard-stops-before-full-pod',
    breaks: 'stop guard: a healthy pod stops while a terminating one is full',
    file: STOP_ORDER,
    from: 'if (pod.isReady !== own.isReady) return own.isReady;',
    to: '',
    killedBy: MAJORITY,
  },
  {
    name: 'guard-takes-full-for-unused',
    breaks: 'stop guard: a full pod stops although reads need it',
    file: STOP_ORDER,
    from: "check === 'writable'",
    to: "check === ''",
    killedBy: MAJORITY,
  },
  {
    name: 'guard-forgets-full-pod',
    breaks: 'stop guard: without the API, a pod stops while another is full',
    file: STOP_ORDER,
    from: 'this.unready.includes(member)',
    to: "this.unready.includes('')",
    killedBy: MAJORITY,
  },
  {
    name: 'guard-ignores-refill',
    breaks: 'stop guard: a pod stops while another refills',
    file: STOP_ORDER,
    from: "state === 'refilling'",
    to: "state === ''",
    killedBy: MAJORITY,
  },
  {
    name: 'guard-deadlocks-full-pods',
    breaks: 'stop guard: two full pods wait for each other',
    file: STOP_ORDER,
    from: 'pod.isReady || isFull',
    to: 'pod.isReady',
    killedBy: ONE,
  },
  {
    name: 'guard-shares-slots',
    breaks: 'stop guard: pods without the API stop together',
    file: STOP_ORDER,
    from: '=== rank &&',
    to: '>= rank &&',
    killedBy: SLOTS,
  },
  {
    name: 'guard-forgets-drain',
    breaks: 'stop guard: a 401 ends a drain',
    file: STOP_ORDER,
    from: 'isLeaving || this.wasScaledAway',
    to: 'isLeaving || (set !== undefined && this.wasScaledAway)',
    killedBy: DRAIN,
  },
  {
    name: 'guard-outlives-cluster',
    breaks: 'stop guard: a drain holds up the deletion of the cluster',
    file: STOP_ORDER,
    from: 'drains ? UNUSED_MS',
    to: 'drains ? Infinity',
    killedBy: END,
  },
];

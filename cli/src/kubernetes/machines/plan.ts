import { isDeepStrictEqual } from 'node:util';
import type { NodeInfo } from '@circlet/client/index.ts';
import { lastCopiesWarning } from '@circlet/shared/api/last-copies.ts';
import {
  type Claim,
  type Machine,
  ordinalOf,
  OUT_OF_SERVICE,
  type Pod,
  type Shrink,
  type Workload,
} from './workload.ts';

export type Member = Pick<NodeInfo, 'name' | 'state' | 'status' | 'removed' | 'jobs' | 'missedEpochs'>;

/** What Kubernetes and a coordinator say at one time. */
export interface Situation extends Omit<Workload, 'coordinators'> {
  readonly members: readonly Member[];
  /** N. */
  readonly replicas: number;
}

export interface Request {
  readonly pods: readonly string[];
  readonly shrink?: boolean;
  readonly loseData?: boolean;
}

/** `text` is the step's line in the plan. */
export type Step = { readonly text: string } & (
  | { readonly kind: 'record'; readonly shrink: Shrink }
  | { readonly kind: 'remove'; readonly names: string[] }
  | { readonly kind: 'scale'; readonly size: number }
  | { readonly kind: 'taint'; readonly machine: string }
  | { readonly kind: 'discard'; readonly claim: Claim; readonly pod: Pod | undefined }
  | { readonly kind: 'wait'; readonly why: string }
);

export type Plan =
  | { readonly kind: 'steps'; readonly steps: readonly Step[] }
  /** It is `unclear` while Kubernetes and the members disagree, as they do for a minute after a power cut. */
  | { readonly kind: 'refused' | 'unclear'; readonly why: string };

/** One of the named pods. */
interface Target {
  readonly name: string;
  readonly member: Member | undefined;
  readonly pod: Pod | undefined;
  readonly claim: Claim | undefined;
  readonly isOnReadyMachine: boolean;
}

/**
 * Returns the steps that remain until the named pods no longer depend on dead machines. It depends only on the
 * situation, so the command plans anew before each step, and a second run continues the first.
 */
export function planFor(situation: Situation, request: Request): Plan {
  const targets = request.pods.map((name) => targetOf(situation, name));
  const doubt = targets.map(doubtAbout).find((each) => each !== undefined);
  if (doubt !== undefined) return { kind: 'unclear', why: doubt };
  const dead = targets.filter((target) => isDead(situation, target));
  const shrink = request.shrink === true && dead.length > 0 ? shrinkFor(situation, dead) : undefined;
  const size =
    shrink !== undefined && leavesEnough(situation, dead, shrink.size) ? shrink.size : situation.size;
  // The claims go last, because a pod with a new claim takes any machine that becomes free.
  const steps = [
    ...(shrink === undefined ? [] : recordSteps(situation, shrink)),
    ...removalSteps(dead, shrink !== undefined),
    ...(shrink === undefined ? [] : scaleSteps(situation, dead, size)),
    ...taintSteps(situation, dead),
    ...dead.flatMap((target) => discardSteps(target, shrink)),
    ...targets.flatMap((target) => arrivalSteps(situation, target, size)),
  ];
  const givesUpDisks = steps.some(({ kind }) => kind === 'remove' || kind === 'discard');
  const obstacle = dead
    .map((target) => obstacleTo(situation, target, request))
    .find((each) => each !== undefined);
  if (obstacle !== undefined) return obstacle;
  const why = givesUpDisks ? dangerOf(situation, dead, request) : undefined;
  return why === undefined ? { kind: 'steps', steps } : { kind: 'refused', why };
}

function targetOf({ members, pods, claims, machines }: Situation, name: string): Target {
  const pod = pods.find((each) => each.name === name);
  return {
    name,
    pod,
    member: members.find((each) => each.name === name),
    claim: claims.find((each) => each.name === `data-${name}`),
    isOnReadyMachine: machines.some((each) => each.name === pod?.machine && each.isReady),
  };
}

const namesOf = (all: readonly { readonly name: string }[]): string[] => all.map(({ name }) => name);
const listOf = (all: readonly { readonly name: string }[]): string => namesOf(all).join(', ');
const isUnremoved = ({ member }: Target): boolean => member !== undefined && member.removed !== true;

function survivorsOf({ members }: Situation, dead: readonly Target[]): Member[] {
  return members.filter(({ name }) => !namesOf(dead).includes(name));
}

function doubtAbout(target: Target): string | undefined {
  const { name, member, pod, isOnReadyMachine } = target;
  if (!isUnremoved(target) || (member?.status === 'down') !== isOnReadyMachine) return undefined;
  return isOnReadyMachine
    ? `${name} is down, but its machine ${pod?.machine} is Ready. If that lasts, read the pod's log`
    : `${name} has no Ready machine, but the cluster does not count it as down. If that lasts, switch its machine off`;
}

function isDead(
  { size, shrink }: Situation,
  { name, member, pod, claim, isOnReadyMachine }: Target,
): boolean {
  if (member !== undefined) return member.removed === true || member.status === 'down';
  if (claim !== undefined && shrink?.claimUids.includes(claim.uid) === true) return true;
  return !isOnReadyMachine && (pod !== undefined || ordinalOf(name) < size);
}

function shrinkFor({ size, shrink }: Situation, dead: readonly Target[]): Shrink {
  if (shrink !== undefined && dead.every((each) => !isUnremoved(each) && shrink.pods.includes(each.name)))
    return shrink;
  return {
    pods: namesOf(dead),
    size: size - dead.filter(({ name }) => ordinalOf(name) < size).length,
    claimUids: dead.flatMap(({ claim }) => claim?.uid ?? []),
  };
}

/** A StatefulSet drops its last pods, and they must leave before the dead ones can join on their machines. */
function leaversAt(situation: Situation, dead: readonly Target[], size: number): Member[] {
  return survivorsOf(situation, dead).filter(({ name }) => ordinalOf(name) >= size);
}

function leavesEnough(situation: Situation, dead: readonly Target[], size: number): boolean {
  return survivorsOf(situation, dead).length - leaversAt(situation, dead, size).length >= situation.replicas;
}

function recordSteps(situation: Situation, shrink: Shrink): Step[] {
  const text = 'Note this plan on the StatefulSet, so that a second run continues it.';
  return isDeepStrictEqual(situation.shrink, shrink) ? [] : [{ kind: 'record', shrink, text }];
}

function removalSteps(dead: readonly Target[], shrinks: boolean): Step[] {
  const going = dead.filter(({ member }) => member !== undefined && (shrinks || member.removed === true));
  const names = namesOf(going.filter(isUnremoved));
  const steps: Step[] = [];
  if (names.length > 0)
    steps.push({ kind: 'remove', names, text: `Remove ${names.join(', ')} from the members.` });
  if (going.length > 0)
    steps.push({
      kind: 'wait',
      text: 'Wait until the other members have restored the missing copies.',
      why: `the other members restore the copies of ${listOf(going)}`,
    });
  return steps;
}

function scaleSteps(situation: Situation, dead: readonly Target[], size: number): Step[] {
  const waits = leaversAt(situation, dead, size).map(
    ({ name }): Step => ({
      kind: 'wait',
      text: `Wait until ${name} has handed over its data, which frees its machine.`,
      why: `${name} hands over its data`,
    }),
  );
  const text = `Scale to ${size} storage pods, in the overlay and in Kubernetes.`;
  return size === situation.size ? waits : [{ kind: 'scale', size, text }, ...waits];
}

function taintSteps({ machines }: Situation, dead: readonly Target[]): Step[] {
  return machines
    .filter(({ isReady, isOutOfService }) => !isReady && !isOutOfService)
    .filter(({ name }) => dead.some(({ pod }) => pod?.machine === name))
    .map(({ name }) => ({
      kind: 'taint',
      machine: name,
      text: `Mark the machine ${name} as out of service, which releases all its pods. IT MUST BE SWITCHED OFF.`,
    }));
}

/** A volume is of no more use if it died with its machine, or if the cluster refuses it. */
function discardSteps(target: Target, shrink: Shrink | undefined): Step[] {
  const { claim, pod } = target;
  if (claim === undefined) return [];
  const hasDied = claim.isLocal && claim.reach.length === 0;
  const isRefused = shrink?.claimUids.includes(claim.uid) ?? !isUnremoved(target);
  if (!hasDied && !isRefused) return [];
  const why = hasDied ? 'is on a dead machine' : 'belongs to no member by then';
  return [{ kind: 'discard', claim, pod, text: `Delete the claim ${claim.name}, whose volume ${why}.` }];
}

function arrivalSteps(situation: Situation, target: Target, size: number): Step[] {
  const { name, member } = target;
  if (ordinalOf(name) >= size || (member?.status === 'alive' && member.state === 'active')) return [];
  const text = `Wait until ${name} has a machine and all its data.`;
  return [{ kind: 'wait', text, why: delayOf(situation, target) }];
}

function delayOf(situation: Situation, target: Target): string {
  const { name, member, pod, isOnReadyMachine } = target;
  if (isOnReadyMachine)
    return `${name} ${member?.status === 'alive' ? 'fetches its data' : 'asks to join'} on ${pod?.machine}`;
  const isFreeingOne = situation.pods.some((each) => ordinalOf(each.name) >= situation.size);
  if (pod?.unschedulable === undefined || isFreeingOne) return `Kubernetes moves ${name}`;
  const shrinkHelps = isUnremoved(target)
    ? survivorsOf(situation, [target]).length >= situation.replicas
    : situation.shrink === undefined && leavesEnough(situation, [target], situation.size - 1);
  const tainted = situation.machines.filter(({ isOutOfService }) => isOutOfService);
  const repaired = tainted.filter(({ isReady }) => isReady);
  // The scheduler's further sentences are about preemption.
  const [reason] = `${pod.unschedulable} `.split('. ');
  const adding = `Add one, and the pod goes on by itself${shrinkHelps ? ', or run this again with --shrink' : ''}`;
  const remedies =
    repaired.length > 0 ? repaired.map(adviceOnTaint) : [adding, ...tainted.map(adviceOnTaint)];
  return [`no machine can take ${name} (${reason})`, ...remedies].join('. ');
}

/** Kubernetes never removes the taint, and its scheduler does not name it. Only the operator knows that a repair is done. */
export function adviceOnTaint({ name, isReady }: Machine): string {
  const state = isReady ? 'is Ready, but still out of service. If' : 'is out of service. When';
  return `The machine ${name} ${state} it is repaired, run "kubectl taint node ${name} ${OUT_OF_SERVICE}-"`;
}

const refused = (why: string): Plan => ({ kind: 'refused', why });

function obstacleTo(situation: Situation, target: Target, request: Request): Plan | undefined {
  const { name, pod, claim } = target;
  const { namespace, members, pods, size } = situation;
  if (!isUnremoved(target)) return undefined;
  if (ordinalOf(name) >= size)
    return request.shrink === true
      ? undefined
      : refused(
          `${name} was scaled away before it had left. Scale up until it is back, or give --shrink to remove it`,
        );
  if (claim === undefined || pod?.machine !== undefined) return undefined;
  const occupant = pods.find(
    (each) => claim.reach.includes(each.machine ?? '') && !namesOf(members).includes(each.name),
  );
  if (occupant !== undefined)
    return refused(
      `the volume of ${name} is intact, but ${occupant.name}, which is no member, has the machine that it needs. Run: kubectl -n ${namespace} delete pod ${occupant.name}`,
    );
  if (!claim.isLocal || claim.reach.length === 0 || pod?.unschedulable === undefined) return undefined;
  const tainted = situation.machines.find((each) => each.isOutOfService && claim.reach.includes(each.name));
  if (tainted !== undefined) return refused(`the volume of ${name} is intact. ${adviceOnTaint(tainted)}`);
  // A pod that has just been given a new volume still counts as unschedulable until the scheduler has bound it.
  const why = `the volume of ${name} is on ${claim.reach.join(', ')}, which is Ready. To see what keeps the pod from it, run: kubectl -n ${namespace} describe pod ${name}`;
  return { kind: 'unclear', why };
}

/** Returns why the cluster cannot do without the dead members' disks. */
function dangerOf(situation: Situation, dead: readonly Target[], request: Request): string | undefined {
  const { members, replicas } = situation;
  const survivors = survivorsOf(situation, dead);
  const down = survivors.filter(({ status }) => status === 'down');
  const up = survivors.length - down.length;
  const losesMembers = dead.some(isUnremoved);
  if (losesMembers && up * 2 <= members.length)
    return `with ${up} of ${members.length} members up, no majority can accept a change. Bring a machine back, or restore a backup (docs/operations/backup.md)`;
  if (down.length > 0)
    return `other members are down too: ${listOf(down)}. Bring them back, or name them as well if their machines are dead`;
  if (request.shrink === true && survivors.length < replicas)
    return `${replicas} copies need ${replicas} machines, and --shrink would leave ${survivors.length}. Run this without --shrink, and add a machine when you can`;
  const losesDisk = (target: Target) => request.shrink === true || discardSteps(target, undefined).length > 0;
  const givenUp = dead.filter(isUnremoved).filter(losesDisk);
  const warning = lastCopiesWarning({
    replicas,
    givenUp: namesOf(givenUp),
    missedEpochs: givenUp.map(({ member }) => member?.missedEpochs ?? 0),
    unrestored: namesOf(members.filter(({ state, removed }) => state === 'refilling' || removed === true)),
  });
  return warning === undefined || request.loseData === true
    ? undefined
    : `${warning}. Bring a machine back, or give --lose-data`;
}

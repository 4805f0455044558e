import { setTimeout as delay } from 'node:timers/promises';
import { EXIT } from '../../output/exit-codes.ts';
import { Failure, usageFailure } from '../../output/failure.ts';
import { say } from '../../output/terminal.ts';
import { jsonText, SecretsFolder } from '../secrets-folder.ts';
import { applyCommands } from '../tokens.ts';
import { continueCommand, PROGRESS, type Progress, progressIn, unfinished } from './progress.ts';
import { leftoverSecrets, obstacles } from './rollout.ts';
import { ROTATIONS, type Step } from './steps.ts';

export interface RotateOptions {
  readonly continue?: boolean;
  readonly applied?: number;
  readonly expires?: number;
  /** How long `continue` waits for the pods, in milliseconds. */
  readonly for: number;
}

const POLL_MS = 3_000;

/** `circlet kubernetes rotate`: writes at most one step of a rotation, and returns the next commands. */
export async function rotate(
  directory: string,
  what: string | undefined,
  name: string | undefined,
  options: RotateOptions,
): Promise<string[]> {
  if ((what === 'token') !== (name !== undefined))
    throw usageFailure('give a name after "token", and only there. The operator\'s token is "admin".');
  if (what !== 'token' && options.expires !== undefined)
    throw usageFailure('--expires applies only to a token.');
  const folder = new SecretsFolder(directory);
  const progress = progressIn(folder);
  if (progress === undefined) {
    if (options.continue === true || options.applied !== undefined) {
      // A clone without its secrets cannot tell.
      folder.read('access.json');
      say('No rotation is under way.');
      return [];
    }
    const rotation = ROTATIONS[what ?? ''];
    if (what === undefined || rotation === undefined)
      throw usageFailure(`say what to rotate: ${Object.keys(ROTATIONS).join(', ')}.`);
    const fresh = await rotation.begin(folder, name ?? '', options.expires);
    return await write(folder, { what, name, step: 1, changed: [], fresh });
  }
  if (what !== undefined && (what !== progress.what || name !== progress.name))
    throw new Failure(unfinished(folder, progress), EXIT.failure);
  if ((options.applied ?? 0) > progress.step)
    throw usageFailure(`the rotation is only at step ${progress.step}.`);
  const fresh =
    progress.step === 1 ? await ROTATIONS[progress.what]?.replaceUnfit?.(folder, progress.fresh) : undefined;
  if (fresh !== undefined) return await write(folder, { ...progress, fresh });
  if (options.continue === true) await awaitRollout(folder, progress, options.for);
  else if (options.applied !== progress.step) return announce(folder, progress);

  if (progress.step < stepOf(folder, progress).count)
    return await write(folder, { ...progress, step: progress.step + 1 });
  const leftovers = options.continue === true ? await leftoverSecrets(folder) : [];
  folder.change({ [PROGRESS]: null });
  say(`The rotation is complete. Update your copy of ${folder.path('')}.`);
  if (leftovers.length === 0) return [];
  say('No pod uses these earlier Secrets:');
  return [`kubectl -n ${folder.namespace} delete secret ${leftovers.join(' ')}`];
}

function stepOf(folder: SecretsFolder, { what, step, fresh }: Progress): Step & { readonly count: number } {
  const steps = ROTATIONS[what]?.steps(folder, fresh) ?? [];
  const found = steps[step - 1];
  if (found === undefined)
    throw new Failure(`${folder.path(PROGRESS)} is damaged, or from a later release.`, EXIT.failure);
  return { ...found, count: steps.length };
}

async function write(folder: SecretsFolder, next: Progress): Promise<string[]> {
  const changes = await stepOf(folder, next).changes();
  const progress = { ...next, changed: Object.keys(changes) };
  folder.change({ ...changes, [PROGRESS]: jsonText(progress) });
  return announce(folder, progress);
}

function announce(folder: SecretsFolder, progress: Progress): string[] {
  const { effect, count, restartsNats = false } = stepOf(folder, progress);
  say(`Step ${progress.step} of ${count}: ${effect}`);
  return [
    ...applyCommands(folder, progress.changed),
    ...(restartsNats ? [`kubectl -n ${folder.namespace} rollout restart statefulset/nats`] : []),
    continueCommand(folder),
  ];
}

async function awaitRollout(folder: SecretsFolder, progress: Progress, withinMs: number): Promise<void> {
  const deadline = performance.now() + withinMs;
  const { restartsNats = false } = stepOf(folder, progress);
  for (let said = ''; ; await delay(POLL_MS)) {
    const found = await obstacles(folder, progress.changed, restartsNats);
    const obstacle = found.find(({ isApplied }) => !isApplied) ?? found.at(-1);
    if (obstacle === undefined) return;
    if (!obstacle.isApplied)
      throw new Failure(
        `step ${progress.step} is not applied in kubectl's context: ${obstacle.reason}. Run: ${announce(folder, progress).join(' && ')}`,
        EXIT.failure,
      );
    if (performance.now() >= deadline)
      throw new Failure(
        `step ${progress.step} is not finished: ${obstacle.reason}. Run this again to keep waiting.`,
        EXIT.failure,
      );
    if (obstacle.reason !== said) say(`Waiting: ${obstacle.reason}.`);
    said = obstacle.reason;
  }
}

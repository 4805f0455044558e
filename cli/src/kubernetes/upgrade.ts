import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import manifest from '../../package.json' with { type: 'json' };
import { EXIT } from '../output/exit-codes.ts';
import { Failure, fileFailure } from '../output/failure.ts';
import { writeOutputFile } from '../output/output-file.ts';
import { shellWord } from '../output/shell.ts';
import { say, sayWarning } from '../output/terminal.ts';
import { parseTag } from './choices.ts';
import { createFiles, readText } from './files.ts';
import { upgradeSecrets } from './open-secrets.ts';
import { editedFiles, RECORD, type Release, releaseIn, UPSTREAM, upstreamFiles } from './upstream.ts';

/** An entry of `images` as `init` and `kustomize edit` write it, unless a digest overrides its tag. */
const IMAGE_TAG =
  /(?<=- name: circlet-(?:storage|coordinator)\s+(?:newName: \S+\s+)?newTag: )["']?([\w.-]+)["']?(?=\s|$)(?!\s+digest:)/g;

/** `circlet kubernetes upgrade`: replaces an overlay's manifests, moves its secrets, and returns the next commands. */
export async function upgradeOverlay(directory: string, givenTag: string | undefined): Promise<string[]> {
  const tag = parseTag(givenTag ?? manifest.version);
  const file = join(directory, 'kustomization.yaml');
  if (!readText(file).includes(`${UPSTREAM}/kustomize/base`))
    throw new Failure(`${file} does not come from "circlet kubernetes init".`, EXIT.failure);
  const folder = join(directory, UPSTREAM);
  const earlier = existsSync(folder) ? uneditedRelease(folder) : undefined;
  await upgradeSecrets(directory);
  await keepSmallAutoscaler(file, folder);
  const kustomization = readText(file);
  replaceFolder(folder);
  say(`${folder} now has the manifests of Circlet ${manifest.version}.`);

  // A tag that is no release's is the user's choice.
  const tags = Array.from(kustomization.matchAll(IMAGE_TAG), ([, each]) => each);
  const isMovable = (each: string | undefined): boolean =>
    givenTag !== undefined || each === earlier?.version || each === tag;
  if (tags.length === 2 && tags.every(isMovable)) {
    await writeOutputFile(file, kustomization.replaceAll(IMAGE_TAG, `"${tag}"`));
    say(`Both images have the tag ${tag}. Push them, read the changelog, and run:`);
  } else {
    sayWarning(
      `the images in ${file} are unchanged, because they have a digest or an unknown tag. Set them first, or give --tag.`,
    );
  }
  return [`kubectl diff -k ${shellWord(directory)}`, `kubectl apply -k ${shellWord(directory)}`];
}

/** Before 0.3.0, "coordinator-hpa" was what "autoscaler" is now. */
async function keepSmallAutoscaler(file: string, folder: string): Promise<void> {
  const earlier = join(folder, 'kustomize/components/coordinator-hpa/autoscaler.yaml');
  const wasSmall = existsSync(earlier) && readText(earlier).includes('minReplicas: 2');
  const text = readText(file);
  // Kubernetes refuses a maximum that is below the component's minimum.
  const isRefused =
    /^[^#\n]*maxReplicas\W+(value: *)?[1-5]\b/m.test(text) && !/^[^#\n]*minReplicas/m.test(text);
  const changed = text.replace(/^( *- [\w./]+\/components\/)coordinator-hpa(?=\s|$)/m, '$1autoscaler');
  if (!(wasSmall || isRefused) || changed === text) return;
  await writeOutputFile(file, changed);
  say(`${file} now lists the component autoscaler, because coordinator-hpa needs six coordinators.`);
}

function uneditedRelease(folder: string): Release {
  const refusal = (why: string): Failure =>
    new Failure(
      `nothing was changed, because ${why}. Move any changes into patches in kustomization.yaml, delete ${folder}, and run this again.`,
      EXIT.failure,
    );
  const release = releaseIn(folder);
  if (release === undefined) throw refusal(`${join(folder, RECORD)} is missing or damaged`);
  const edited = editedFiles(folder, release);
  if (edited.length > 0) throw refusal(`these files were edited or added: ${edited.join(', ')}`);
  return release;
}

/** Writes the new copy first, so that a full disk leaves the old one. */
function replaceFolder(folder: string): void {
  const fresh = `${folder}.${process.pid}.tmp`;
  const files = upstreamFiles();
  try {
    createFiles(fresh, files, () => false);
    rmSync(folder, { recursive: true, force: true });
    renameSync(fresh, folder);
  } catch (error) {
    throw fileFailure(`replace ${folder}`, error);
  }
}

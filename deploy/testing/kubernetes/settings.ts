import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The settings that README.md lists, and the places that follow from them. */
const { env } = process;

export const ROOT = join(import.meta.dirname, '../../..');
export const CLUSTER_SH = join(import.meta.dirname, 'cluster/cluster.sh');
export const HOME = env['KUBE_HOME'] ?? join(tmpdir(), 'circlet-kubernetes');
export const REGISTRY = env['KUBE_REGISTRY'] ?? 'localhost';
export const INIT_OPTIONS = env['KUBE_INIT_OPTIONS'] ?? '';
export const SHARED_CLASS = env['KUBE_SHARED_CLASS'];

/** main.ts sets these two for the scenarios. */
export const TAG = env['KUBE_TAG'] ?? '';
export const IS_OWN_CLUSTER = env['KUBE_IS_OWN'] === 'true';

/** Where the pods of the harness's own cluster reach a server that a scenario starts. */
export const CONTROL_PLANE = '10.240.0.1';

/** Not the manual's `circlet`, which may hold someone's data. */
export const NAMESPACE = 'circlet-test';
export const CLIENT_NAMESPACE = 'circlet-test-client';
export const DRILL_NAMESPACE = 'circlet-test-drill';
/** The working directory of every command, and the overlay in it. */
export const WORK = join(HOME, 'work');
export const OVERLAY = join(WORK, 'my-cluster');

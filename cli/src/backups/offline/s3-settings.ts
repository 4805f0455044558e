import { openRepository } from '@circlet/storage/backup/repository/open.ts';

/** Returns why a storage pod would not start with these variables. It sends no request. */
export async function refusalOfNodes(variables: NodeJS.ProcessEnv): Promise<string | undefined> {
  const url = variables['CIRCLET_BACKUP_URL'];
  if (!url) return 'CIRCLET_BACKUP_URL is missing';
  if (!url.startsWith('s3://')) return 'CIRCLET_BACKUP_URL must begin with s3://';
  // Only a pod knows its identity, and has the file of a private CA.
  const identity = { AWS_WEB_IDENTITY_TOKEN_FILE: 'of the pod', AWS_ROLE_ARN: 'of the pod' };
  try {
    await openRepository(url, { ...identity, ...variables, AWS_CA_BUNDLE: undefined });
    return undefined;
  } catch (error) {
    if (error instanceof Error) return error.message;
    throw error;
  }
}

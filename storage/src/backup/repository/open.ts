import { Directory } from './directory.ts';
import type { Repository } from './repository.ts';

export const isUrl = (location: string): boolean => /^[a-z][a-z\d+.-]*:\/\//i.test(location);

/** Opens a directory or an `s3://` URL. Only the latter loads the S3 library. */
export async function openRepository(location: string): Promise<Repository> {
  if (!isUrl(location)) return new Directory(location);
  const { openS3 } = await import('./s3.ts');
  return openS3(location, process.env);
}

import { delimiter, join } from 'node:path';
import { PYTHON_SOURCES, run } from './install.ts';

const DJANGO = '5.2.20';

/** Installs the client into `folder`, and returns its Python, and the PYTHONPATH of Django and its tests. */
export async function installDjango(folder: string): Promise<{ python: string; PYTHONPATH: string }> {
  const python = join(folder, 'bin/python');
  const sources = join(folder, `django-${DJANGO}`);
  const pip = [python, '-m', 'pip', '--quiet'];
  const pinned = ['-c', 'testing/requirements.txt', '-r', 'testing/requirements-django.txt'];
  await run(folder, ['python3', '-m', 'venv', '.']);
  await run(PYTHON_SOURCES, [...pip, 'install', '--no-compile', ...pinned, 'pytest', '.']);
  // Only the source package has the tests.
  await run(folder, [...pip, 'download', '--no-deps', '--no-binary=django', `django==${DJANGO}`]);
  await run(folder, ['tar', '-xzf', `${sources}.tar.gz`]);
  return { python, PYTHONPATH: [sources, join(sources, 'tests')].join(delimiter) };
}

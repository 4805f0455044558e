import { join } from 'node:path';
import { type Driver, programDriver } from './driver.ts';
import { GO_PROGRAMS, installGo, installPython, PYTHON, PYTHON_SOURCES } from './install.ts';
import { javascriptDriver } from './javascript-driver.ts';

/** Installs the Python and Go clients, and starts a driver for each client until the test file ends. */
export async function installDrivers(): Promise<Record<'JavaScript' | 'Python' | 'asyncio' | 'Go', Driver>> {
  await Promise.all([installPython(), installGo()]);
  return {
    JavaScript: javascriptDriver,
    Python: programDriver(PYTHON, join(PYTHON_SOURCES, 'testing/driver.py')),
    asyncio: programDriver(PYTHON, join(PYTHON_SOURCES, 'testing/driver.py'), 'async'),
    // Without this setting, the driver would only print a data race, and no test would fail.
    Go: programDriver('env', 'GORACE=halt_on_error=1', join(GO_PROGRAMS, 'driver')),
  };
}

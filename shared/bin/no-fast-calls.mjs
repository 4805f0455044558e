// Optimised code calls Node's `crc32`, `Buffer.compare`, `copy` and others through V8's fast API. For an array of up to 64 bytes,
// Node 26 can start a garbage collection inside such a call, and V8 then aborts the process. This flag ends that for all
// threads and libraries, but only in code that is optimised later. So each of our programs imports this file first.
if (!process.versions.deno && !process.versions.bun)
  process.getBuiltinModule('node:v8').setFlagsFromString('--no-turbo-fast-api-calls');

// oxlint-disable-next-line no-restricted-imports -- it is a pure function
export { crc32 } from 'node:zlib';

import { Readable, pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { InputError } from './record.ts';
import type { Remarks } from '../report/remarks.ts';
import { CHUNK_BYTES } from './source.ts';
import { Utf8Evidence } from './utf8-evidence.ts';

export interface DecodeOptions {
  /** As TextDecoder names it. A byte order mark overrides it. */
  readonly encoding: string | undefined;
  /**
   * When to refuse input that is not in the encoding assumed for it: at the first sign, because its records are being
   * stored; at the end, with all the evidence; or never, because an earlier pass has accepted it.
   */
  readonly judge: 'early' | 'late' | 'never';
}

/** Turns the bytes of a file into UTF-8 without a byte order mark. UTF-8 passes unchanged, invalid bytes included. */
export async function* decode(
  bytes: AsyncIterable<Buffer>,
  options: DecodeOptions,
  remarks: Remarks,
): AsyncGenerator<Buffer> {
  let conversion: Conversion | undefined;
  for await (const chunk of withHead(unzipped(bytes, remarks))) {
    let text = chunk;
    if (conversion === undefined) {
      const mark = markOf(chunk, options.encoding);
      remarks.encoding = mark?.encoding ?? options.encoding ?? 'utf-8';
      if (options.encoding !== undefined && options.encoding !== remarks.encoding)
        remarks.notes.push(
          `Read it as ${remarks.encoding}, as its byte order mark says, not as ${options.encoding}`,
        );
      conversion = new Conversion(mark === undefined ? options : { encoding: mark.encoding, judge: 'never' });
      text = chunk.subarray(mark?.length ?? 0);
    }
    yield conversion.push(text);
  }
  conversion?.end();
}

/** Enough for every signature below. */
const HEAD_BYTES = 4;

/** The same bytes, with a first chunk of at least HEAD_BYTES unless there are fewer. */
async function* withHead(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of bytes) {
    if (head === undefined) {
      yield chunk;
      continue;
    }
    head = Buffer.concat([head, chunk]);
    if (head.length < HEAD_BYTES) continue;
    yield head;
    head = undefined;
  }
  if (head !== undefined && head.length > 0) yield head;
}

async function* unzipped(bytes: AsyncIterable<Buffer>, remarks: Remarks): AsyncGenerator<Buffer> {
  const chunks = withHead(bytes);
  const first = await chunks.next();
  if (first.done === true) return;
  const head = first.value;
  async function* all(): AsyncGenerator<Buffer> {
    yield head;
    yield* chunks;
  }
  remarks.gzip = head.toString('hex', 0, 2) === '1f8b';
  yield* remarks.gzip ? inflated(all()) : all();
}

async function* inflated(bytes: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  // The pipeline destroys `gunzip` with the error of any stage, and the iteration below throws it.
  pipeline(Readable.from(bytes, { objectMode: false }), gunzip, () => undefined);
  try {
    yield* gunzip;
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && String(error.code).startsWith('Z_'))) throw error;
    throw new InputError(
      `its gzip data is ${error.code === 'Z_BUF_ERROR' ? 'cut off' : 'damaged'} (${error.message})`,
    );
  }
}

const UNREADABLE: readonly (readonly [RegExp, string])[] = [
  [/^(fffe0000|0000feff)/, 'it is UTF-32. Save it as UTF-8'],
  [/^504b0304/, 'it is a zip archive or a workbook. Unpack it, or save the sheet as CSV UTF-8'],
  [/^d0cf11e0/, 'it is an Excel workbook. Save the sheet as CSV UTF-8'],
  [/^(28b52ffd|fd377a58)/, 'it is compressed, but not with gzip. Unpack it first'],
];

function markOf(head: Buffer, given: string | undefined): { encoding: string; length: number } | undefined {
  const hex = head.toString('hex', 0, HEAD_BYTES);
  const unreadable = UNREADABLE.find(([signature]) => signature.test(hex));
  if (unreadable !== undefined) throw new InputError(unreadable[1]);
  if (hex.startsWith('efbbbf')) return { encoding: 'utf-8', length: 3 };
  if (hex.startsWith('fffe')) return { encoding: 'utf-16le', length: 2 };
  if (hex.startsWith('feff')) return { encoding: 'utf-16be', length: 2 };
  const seems = /^((?!00)..00){2}/.test(hex)
    ? 'utf-16le'
    : /^(00(?!00)..){2}/.test(hex)
      ? 'utf-16be'
      : undefined;
  if (seems !== undefined && seems !== given)
    throw new InputError(`line 1 seems to be UTF-16 without a byte order mark. Give --encoding ${seems}`);
  return undefined;
}

/** Encodings in which any bytes are valid, so only a heuristic can show that the file is really UTF-8. */
const SINGLE_BYTE = /^(windows-|iso-8859-|koi8-|ibm866|macintosh|x-mac-)/;

class Conversion {
  readonly #options: DecodeOptions;
  readonly #decoder: InstanceType<typeof TextDecoder> | undefined;
  readonly #evidence: Utf8Evidence | undefined;
  #line = 1;

  constructor(options: DecodeOptions) {
    const { encoding, judge } = options;
    this.#options = options;
    if (encoding !== undefined && encoding !== 'utf-8')
      this.#decoder = new TextDecoder(encoding, { fatal: true, ignoreBOM: true });
    if (judge !== 'never' && (encoding === undefined || SINGLE_BYTE.test(encoding)))
      this.#evidence = new Utf8Evidence();
  }

  push(bytes: Buffer): Buffer {
    this.#evidence?.push(bytes);
    if (this.#options.judge === 'early') this.#judge();
    return this.#convert(bytes);
  }

  end(): void {
    this.#evidence?.end();
    this.#judge();
    this.#convert(undefined);
  }

  #convert(bytes: Buffer | undefined): Buffer {
    if (this.#decoder === undefined) return bytes ?? Buffer.alloc(0);
    try {
      // `stream` also avoids a shortcut of some Node releases, which reads windows-1252 as Latin-1 and loses "€".
      const text = this.#decoder.decode(bytes, { stream: bytes !== undefined });
      this.#line += text.match(/\r\n?|\n/g)?.length ?? 0;
      return Buffer.from(text);
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      const { encoding } = this.#decoder;
      throw new InputError(
        bytes === undefined
          ? `it is cut off in the middle of a ${encoding} character, on line ${this.#line}`
          : `line ${this.#line} or a later one is not valid ${encoding}. Check the file and --encoding`,
      );
    }
  }

  #judge(): void {
    if (this.#evidence === undefined) return;
    const { valid, invalid, firstValidLine, firstInvalidLine } = this.#evidence;
    const { encoding } = this.#options;
    // A file that is mostly valid UTF-8 is accepted, and only its corrupt records fail.
    if (encoding === undefined && invalid > 0 && invalid >= valid) {
      throw new InputError(
        `line ${firstInvalidLine} is not valid UTF-8. Name the file's encoding, such as --encoding windows-1252 ` +
          '(Excel\'s plain "CSV" in Western Europe and the Americas), or save it as CSV UTF-8. ' +
          'With --encoding utf-8, only the invalid records fail',
      );
    }
    if (encoding !== undefined && valid > invalid) {
      throw new InputError(
        `line ${firstValidLine} is UTF-8, which --encoding ${encoding} would garble. Leave out --encoding`,
      );
    }
  }
}

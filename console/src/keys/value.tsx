import type { Sibling } from '@circlet/client/index.ts';
import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { formatBytes, formatTime } from '../ui/format.ts';
import { FromNow } from '../ui/from-now.tsx';
import { Empty } from '../ui/states.tsx';
import type { KeyName } from './address.ts';
import { ColouredJson } from './coloured-json.tsx';
import { fileNameOf, hexDump, imageUrlOf, indentJson, isJson, isJsonType, textOf } from './formats.ts';
import { metaTextOf } from './metadata.ts';
import { Name } from './names.tsx';

type Format = 'Image' | 'JSON' | 'Text' | 'Bytes';

/** The characters that are shown at first. Laying out a whole value of 512 KiB stalls the page. */
const SHOWN_AT_FIRST = 20_000;

/** One version of a key: its value, in each format that fits it, and what is stored with it. */
export function Value({ name, sibling }: { readonly name: KeyName; readonly sibling: Sibling }): VNode {
  const formats = useMemo(() => formatsOf(sibling), [sibling]);
  const [chosen, choose] = useState<Format>();
  const format = formats.find((each) => each === chosen) ?? formats[0] ?? 'Bytes';
  return (
    <div class="stack value">
      <div class="row">
        <div class="segmented" role="group" aria-label="Format">
          {formats.map((each) => (
            <button
              key={each}
              type="button"
              class="small"
              aria-pressed={each === format}
              onClick={() => choose(each)}
            >
              {each}
            </button>
          ))}
        </div>
        <button
          type="button"
          class="small"
          onClick={() => download(sibling.value, fileNameOf(name.key, sibling.contentType))}
        >
          Download
        </button>
      </div>
      {sibling.value.length === 0 && <Empty>The value is empty.</Empty>}
      {sibling.value.length > 0 &&
        (format === 'Image' ? (
          <Picture sibling={sibling} />
        ) : (
          <Source bytes={sibling.value} format={format} />
        ))}
      <Facts sibling={sibling} />
    </div>
  );
}

/** Returns the formats that fit a value, the best one first. */
function formatsOf({ value, contentType }: Sibling): Format[] {
  const text = textOf(value);
  const formats: Format[] = [];
  if (imageUrlOf(new Uint8Array(), contentType) !== undefined) formats.push('Image');
  if (text !== undefined && (isJsonType(contentType) || /^\s*[{[]/.test(text)) && isJson(text))
    formats.push('JSON');
  if (text !== undefined) formats.push('Text');
  return [...formats, 'Bytes'];
}

function Picture({ sibling }: { readonly sibling: Sibling }): VNode {
  const url = useMemo(() => imageUrlOf(sibling.value, sibling.contentType), [sibling]);
  const [broken, setBroken] = useState<string>();
  if (broken === url) return <Empty>The browser cannot show this value as an image.</Empty>;
  return <img src={url} alt="The value as an image" onError={() => setBroken(url)} />;
}

function Source({ bytes, format }: { readonly bytes: Uint8Array; readonly format: Format }): VNode {
  const [showsAll, setShowsAll] = useState(false);
  const source = useMemo(() => {
    if (format === 'Bytes') return hexDump(bytes);
    const text = textOf(bytes) ?? '';
    return format === 'JSON' ? indentJson(text) : text;
  }, [bytes, format]);
  const isCut = !showsAll && source.length > SHOWN_AT_FIRST;
  const shown = isCut ? source.slice(0, SHOWN_AT_FIRST) : source;
  return (
    <>
      <pre class={format === 'Bytes' ? 'dump' : undefined} tabIndex={0}>
        {format === 'JSON' ? <ColouredJson text={shown} /> : shown}
      </pre>
      {isCut && (
        <p class="muted">
          This is only the beginning.{' '}
          <button type="button" class="small" onClick={() => setShowsAll(true)}>
            Show all
          </button>
        </p>
      )}
    </>
  );
}

function Facts({ sibling }: { readonly sibling: Sibling }): VNode {
  const { contentType, value, lastModified, expiresAt, meta } = sibling;
  return (
    <dl class="value-facts">
      <dt>Content type</dt>
      <dd>
        <Name text={contentType} />
      </dd>
      <dt>Size</dt>
      <dd>{formatBytes(value.length)}</dd>
      {lastModified !== undefined && (
        <>
          <dt>Written</dt>
          <dd>{formatTime(lastModified)}</dd>
        </>
      )}
      <dt>Expires</dt>
      <dd>
        {expiresAt === undefined ? (
          'never'
        ) : (
          <>
            {formatTime(expiresAt)} (<FromNow time={expiresAt} />)
          </>
        )}
      </dd>
      {Object.keys(meta).length > 0 && (
        <>
          <dt>Metadata</dt>
          <dd>
            {Object.entries(meta).map(([name, text]) => (
              <div key={name}>
                <Name text={name} />: <Name text={metaTextOf(text)} />
              </div>
            ))}
          </dd>
        </>
      )}
    </dl>
  );
}

/** The type does not come from the value, so no browser opens the file as a page. */
function download(bytes: Uint8Array, fileName: string): void {
  const url = URL.createObjectURL(new Blob([bytes.slice()], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href: url, download: fileName }).click();
  URL.revokeObjectURL(url);
}

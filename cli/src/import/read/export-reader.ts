import { usageFailure } from '../../output/failure.ts';
import {
  EXPORT_LINE_BYTES_MAX,
  keyInExportLine,
  NO_CONTENT_TYPE,
  NOT_AN_EXPORT,
  type PropertiesLine,
  readExportLine,
} from './export-line.ts';
import type { KeylessReader } from './json-reader.ts';

/**
 * Reads the input as an export: of all buckets if `onProperties` is given, and otherwise of one. If the first record
 * is of another kind, the command line is wrong.
 */
export function exportReader(onProperties: ((line: PropertiesLine) => void) | undefined): KeylessReader {
  const isAll = onProperties !== undefined;
  const mismatch = isAll ? NOT_OF_ALL : OF_ALL;
  return {
    recordBytesMax: EXPORT_LINE_BYTES_MAX,
    keyOf: keyInExportLine,
    read: (source, position) => {
      const parsed = readExportLine(source);
      const fails = (reason: string) => ({
        kind: 'malformed' as const,
        ...position,
        key: keyInExportLine(source),
        reason,
        source,
      });
      if (parsed === NO_CONTENT_TYPE && position.number === 1)
        throw usageFailure(
          `line ${position.line} lacks the field "contentType" of the export format. Add it, or read other records with '--key <field>'.`,
        );
      if (typeof parsed === 'string' && parsed !== NOT_AN_EXPORT) return fails(parsed);
      if (typeof parsed === 'string' && !isAll) {
        if (position.number === 1) throw usageFailure(NO_KEY);
        return fails(parsed);
      }
      if (typeof parsed === 'string' || (parsed.bucket !== undefined) !== isAll) {
        if (position.number === 1) throw usageFailure(`line ${position.line} is ${mismatch}.`);
        return fails(mismatch);
      }
      if (!('properties' in parsed)) return { kind: 'record', ...position, source, ...parsed };
      onProperties?.(parsed);
      return undefined;
    },
  };
}

const NO_KEY =
  'required option \'--key <field>\' not specified: only a file that "circlet export" wrote needs none, or a JSON object of keys and values with --format map (see --help)';
const OF_ALL = 'from "circlet export --all", and names its own bucket; use "circlet import --all FILE"';
const NOT_OF_ALL = 'not from "circlet export --all"; for other records, use "circlet import BUCKET FILE"';

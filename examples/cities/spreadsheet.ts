import { cities } from './dataset.ts';

/** The cities as a sheet that Excel saves as "CSV UTF-8" in a locale with a decimal comma. */
const COLUMNS = [
  'id',
  'name',
  'altName',
  'country',
  'featureCode',
  'adminCode',
  'muni',
  'muniSub',
  'population',
  'longitude',
  'latitude',
] as const;

export type Row = Readonly<Record<(typeof COLUMNS)[number], string>>;

interface City extends Pick<Row, 'name' | 'altName' | 'country' | 'featureCode' | 'adminCode'> {
  readonly muni?: string;
  readonly muniSub?: string;
  readonly population: number;
  readonly loc: { readonly coordinates: readonly [number, number] };
}

export function cityRows(count?: number): Row[] {
  return cities(count).map(({ key, line }) => {
    const {
      name,
      altName,
      country,
      featureCode,
      adminCode,
      muni = '',
      muniSub = '',
      population,
      loc,
    } = JSON.parse(line) as City;
    const numbers = {
      population: decimal(population),
      longitude: decimal(loc.coordinates[0]),
      latitude: decimal(loc.coordinates[1]),
    };
    return { id: key, name, altName, country, featureCode, adminCode, muni, muniSub, ...numbers };
  });
}

const decimal = (number: number): string => String(number).replace('.', ',');

export function excelCsv(rows: readonly Row[]): string {
  const lines = [COLUMNS, ...rows.map((row) => COLUMNS.map((column) => row[column]))];
  return `\ufeff${lines.map((cells) => `${cells.map(quoted).join(';')}\r\n`).join('')}`;
}

const quoted = (cell: string): string => (/[;"\r\n]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell);

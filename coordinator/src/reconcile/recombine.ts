import { canonicalJson } from './canonical-json.ts';

/**
 * Generates a JSON value shaped like the given ones, taking each part from one of them at random. Two
 * generated values therefore often agree in one part and differ in another (equal timestamps, different
 * texts), which is where merges go wrong.
 *
 * It varies only what varies among the inputs. A key that all objects have is kept, and other keys are
 * optional. Arrays of equal length (a point, a pair) keep it. Other arrays get distinct elements of any
 * input, within the lengths seen.
 */
export function recombine(values: readonly unknown[], random: () => number): unknown {
  const chosen = pick(values, random);
  if (Array.isArray(chosen)) return recombineArrays(values.filter(Array.isArray), random);
  if (!isObject(chosen)) return chosen;
  const objects = values.filter(isObject);
  const keys = new Set(objects.flatMap((object) => Object.keys(object)));
  const members = [...keys].flatMap((key) => {
    const withKey = objects.filter((object) => Object.hasOwn(object, key));
    if (withKey.length < objects.length && random() < 0.5) return [];
    const candidates = withKey.map((object) => object[key]);
    return [[key, recombine(candidates, random)]];
  });
  return Object.fromEntries(members);
}

function recombineArrays(arrays: readonly (readonly unknown[])[], random: () => number): unknown[] {
  const lengths = arrays.map(({ length }) => length);
  const [shortest, longest] = [Math.min(...lengths), Math.max(...lengths)];
  if (shortest === longest) {
    return Array.from({ length: longest }, (_, index) => {
      const candidates = arrays.map((array) => array[index]);
      return recombine(candidates, random);
    });
  }
  const elements = new Map(arrays.flat().map((element) => [canonicalJson(element), element]));
  const some = [...elements.values()].filter(() => random() < 0.5).slice(0, longest);
  return some.length < shortest ? [...pick(arrays, random)] : some;
}

function pick<T>(values: readonly T[], random: () => number): T {
  return values[Math.floor(random() * values.length)] as T;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

import { type NodeFigures, until } from '@circlet/cluster/http.case.ts';
import { AUTHORIZATION } from './pods.ts';

const KEYS = 200;
const WORKERS = 8;
const ANSWER_MS_MAX = 12_000;

interface Seen {
  readonly elements: ReadonlySet<string>;
  /** Each by the element that its write added. */
  readonly siblings: readonly string[];
  readonly context: string | undefined;
}

/**
 * Each key holds a set. Workers read it with all its siblings, add an element that nobody else adds, and write the union back with the context of what they
 * read. So an element that was acknowledged is in the set for good, whatever was concurrent: if it is not, a write was lost. And a worker that
 * shows the context of its last answer sees what it has added itself. No write stands beside one that it replaced, or beside itself;
 * and other keys are written and deleted, and stay so.
 */
export class Sets {
  readonly violations: string[] = [];
  private readonly urls: readonly string[];
  /** By element, the siblings that its write replaces. */
  private readonly attempted = new Map<string, readonly string[]>();
  private readonly deleted: string[] = [];
  private readonly acknowledged = new Map<string, string[]>();
  private readonly workers: readonly Promise<void>[];
  private isOver = false;

  constructor(urls: readonly string[], random: () => number) {
    this.urls = urls;
    this.workers = Array.from({ length: WORKERS }, (_, i) => this.work(`${i}`, random));
  }

  get succeeded(): number {
    return [...this.acknowledged.values()].reduce((sum, of) => sum + of.length, 0);
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.workers);
  }

  /** When all faults are over. Hints have to come home; the owners of each key have to become equal, if only by these reads, and to have everything. */
  async check(withinMs: number): Promise<void> {
    try {
      await until('no hint is left', () => this.areHintsHome(), withinMs);
      for (const key of [...this.acknowledged.keys(), ...this.deleted])
        await until(`the owners of ${key} are equal`, () => this.areOwnersEqual(key), withinMs);
    } catch (error) {
      this.violations.push(String(error));
    }
    for (const key of this.deleted) {
      const seen = await this.read(`${this.urls[0]}/v1/kv/sets/${key}?r=3&pr=3`);
      if (seen?.elements.size !== 0) this.violations.push(`${key} was deleted, and is not said to be`);
    }
    for (const [key, elements] of this.acknowledged) {
      const seen = await this.read(`${this.urls[0]}/v1/kv/sets/${key}?r=3&pr=3`);
      if (seen === undefined) {
        this.violations.push(`${key} cannot be read from all of its owners`);
        continue;
      }
      const lost = elements.filter((element) => !seen.elements.has(element));
      if (lost.length > 0) this.violations.push(`${key} has lost ${lost.join(', ')}`);
      const invented = [...seen.elements].filter((element) => !this.attempted.has(element));
      if (invented.length > 0)
        this.violations.push(`${key} has ${invented.join(', ')}, which nobody has added`);
    }
  }

  private async areHintsHome(): Promise<boolean> {
    const answer = await this.ask(`${this.urls[0]}/v1/cluster/nodes`, { headers: AUTHORIZATION });
    if (answer?.status !== 200) return false;
    const { nodes } = JSON.parse(answer.text) as { readonly nodes: readonly NodeFigures[] };
    return nodes.every(({ status, hints }) => status === 'alive' && hints.held === 0);
  }

  private async areOwnersEqual(key: string): Promise<boolean> {
    const answer = await this.ask(`${this.urls[0]}/v1/kv/sets/${key}?r=3&pr=3&explain=1`, {
      headers: AUTHORIZATION,
    });
    const digests = answer?.headers.get('circlet-explain')?.match(/"digest":"\w+"/g) ?? [];
    return digests.length >= 3 && new Set(digests).size === 1;
  }

  private async writeAndDelete(url: string | undefined, key: string): Promise<void> {
    const at = `${url}/v1/kv/sets/${key}`;
    const context = await this.write(at, [key]);
    if (context === undefined) return;
    const answer = await this.ask(at, {
      method: 'DELETE',
      headers: { ...AUTHORIZATION, 'circlet-context': context },
    });
    if (answer?.status === 204) this.deleted.push(key);
  }

  private async work(name: string, random: () => number): Promise<void> {
    const own = new Map<string, { readonly elements: string[]; context: string }>();
    for (let n = 0; !this.isOver; n++) {
      if (n % 51 === 0) await this.writeAndDelete(this.urls[n % this.urls.length], `d${name}.${n}`);
      const key = `k${Math.floor(random() * KEYS)}`;
      const at = `${this.urls[n % this.urls.length]}/v1/kv/sets/${key}`;
      const mine = own.get(key);
      const seen = await this.read(at, mine?.context);
      if (seen === undefined) continue;
      const missed = mine?.elements.filter((element) => !seen.elements.has(element)) ?? [];
      if (missed.length > 0)
        this.violations.push(`${name} does not see ${missed.join(', ')} in ${key}, which it has added`);
      const element = `${name}.${n}`;
      this.attempted.set(element, seen.siblings);
      const context = await this.write(at, [...seen.elements, element], seen.context);
      if (context === undefined) continue;
      this.acknowledged.set(key, [...(this.acknowledged.get(key) ?? []), element]);
      own.set(key, { elements: [...(mine?.elements ?? []), element], context });
    }
  }

  /** Undefined when there is no answer, or none that says what is there. */
  private async read(url: string, context?: string): Promise<Seen | undefined> {
    const answer = await this.ask(url, {
      headers: {
        ...AUTHORIZATION,
        accept: 'application/json',
        ...(context && { 'circlet-context': context }),
      },
    });
    if (answer === undefined || ![200, 300, 404].includes(answer.status)) return undefined;
    const shown = answer.headers.get('circlet-context') ?? undefined;
    if (answer.status === 404) return { elements: new Set(), siblings: [], context: shown };
    const sets =
      answer.status === 200
        ? [answer.text]
        : (JSON.parse(answer.text) as { siblings: { valueBase64: string }[] }).siblings.map(
            ({ valueBase64 }) => Buffer.from(valueBase64, 'base64').toString(),
          );
    const siblings = sets.map((set) => set.slice(set.lastIndexOf(' ') + 1));
    const replaced = siblings.flatMap((sibling) => this.attempted.get(sibling) ?? []);
    if (siblings.some((sibling, i) => replaced.includes(sibling) || siblings.indexOf(sibling) < i))
      this.violations.push(`${url} has false siblings: ${siblings.join(', ')}`);
    return { elements: new Set(sets.flatMap((set) => set.split(' '))), siblings, context: shown };
  }

  /** The context of the write, if it was acknowledged. */
  private async write(url: string, set: readonly string[], context?: string): Promise<string | undefined> {
    const answer = await this.ask(url, {
      method: 'PUT',
      headers: { ...AUTHORIZATION, ...(context && { 'circlet-context': context }) },
      body: set.join(' '),
    });
    return answer?.status === 204 ? (answer.headers.get('circlet-context') ?? undefined) : undefined;
  }

  private async ask(url: string, options: RequestInit) {
    try {
      const answer = await fetch(url, { ...options, signal: AbortSignal.timeout(ANSWER_MS_MAX) });
      if (answer.status === 500) this.violations.push(`${url} is answered with 500`);
      return { status: answer.status, headers: answer.headers, text: await answer.text() };
    } catch {
      // Its coordinator was killed, or is frozen.
      return undefined;
    }
  }
}

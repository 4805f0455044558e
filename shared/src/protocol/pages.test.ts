import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { DuplicateFilter, PageAssembler } from './pages.ts';

const anyEvent = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('request'), pages: fc.integer({ min: 1, max: 3 }) }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('restart') }) },
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('deliver'), pick: fc.nat() }) },
);

// @rule 3, 13
it('a reassembled response is exactly one that was sent, under loss, reordering, duplicates and restarts', async () => {
  let completed = 0;
  await fc.assert(
    fc.property(fc.array(anyEvent, { maxLength: 60, size: 'max' }), (events) => {
      let boot = 0;
      let answered = new DuplicateFilter();
      const responses: string[][] = [];
      const network: { boot: number; index: number; count: number; content: string }[] = [];
      const assembler = new PageAssembler<string>();
      const deliver = (page: (typeof network)[number]) =>
        assembler.add(`${page.boot}`, page.index, page.count, page.content);
      for (const event of events) {
        if (event.kind === 'restart') {
          boot++;
          answered = new DuplicateFilter();
        } else if (event.kind === 'request') {
          // A copy of the same request arrives, and the responder's data has changed since the last one.
          if (!answered.add('peer', 1)) continue;
          const pages = Array.from({ length: event.pages }, (_, index) => `${responses.length}/${index}`);
          responses.push(pages);
          network.push(...pages.map((content, index) => ({ boot, index, count: pages.length, content })));
        } else {
          // Pages stay in the network, so any of them can arrive late, twice or never.
          const page = network[event.pick % network.length];
          if (page === undefined || !deliver(page)) continue;
          expect(responses).toContainEqual(assembler.contents);
          if (page.count > 1) completed++;
        }
      }
      // Whatever came before, a response whose pages all arrive is completed, even in reverse order.
      const last = responses.at(-1) ?? [];
      for (const page of network.slice(network.length - last.length).toReversed()) deliver(page);
      expect(assembler.contents).toEqual(last);
    }),
    { numRuns: 500 },
  );
  expect(completed).toBeGreaterThan(100);
});

it('a page whose index is not below the count does not complete a response', () => {
  const assembler = new PageAssembler();
  expect(assembler.add('a', 0, 2)).toBe(false);
  expect(assembler.add('a', 2, 2)).toBe(false);
  expect(assembler.add('a', 1, 2)).toBe(true);
});

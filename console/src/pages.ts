import { BreakItPage } from './break-it/break-it-page.tsx';
import { KeysPage } from './keys/keys-page.tsx';
import { OverviewPage } from './overview/overview-page.tsx';
import { RingPage } from './ring/ring-page.tsx';
import type { Page } from './shell/layout.tsx';
import { TracesPage } from './traces/traces-page.tsx';

/** The pages, in the order of the navigation. */
export const PAGES: readonly Page[] = [
  { path: '', title: 'Overview', View: OverviewPage, detail: 'node' },
  { path: 'ring', title: 'Ring', View: RingPage },
  { path: 'keys', title: 'Keys', View: KeysPage },
  { path: 'traces', title: 'Traces', View: TracesPage, detail: 'id' },
  { path: 'break-it', title: 'Break it', View: BreakItPage, isOffered: ({ devControls }) => devControls },
];

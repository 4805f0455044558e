import { writeFileSync } from 'node:fs';
import { ALERTS, type Dashboard, DASHBOARDS, type Panel } from './panels.ts';

/** `npm run observability`: the files that Grafana and Prometheus read, made of `panels.ts`. */
export function files(): ReadonlyMap<string, string> {
  const dashboards = Object.entries(DASHBOARDS).map(
    ([name, dashboard]) =>
      [`dashboards/${name}.json`, `${JSON.stringify(grafana(name, dashboard), null, 2)}\n`] as const,
  );
  return new Map([...dashboards, ['alerts.yaml', rules()]]);
}

const DATASOURCE = { type: 'prometheus', uid: '$source' };
/** Every Circlet pod has this metric. Where series have no such label the variable is empty, which selects them too. */
const NAMESPACE = {
  name: 'namespace',
  label: 'Namespace',
  type: 'query',
  datasource: DATASOURCE,
  query: 'label_values(circlet_alarm_time, namespace)',
  refresh: 2,
  sort: 1,
};

const COLUMNS = 2;
const WIDTH = 24 / COLUMNS;
const HEIGHT = 8;

/** A dashboard as Grafana 10 and later import it; the data source and the cluster are chosen at the top. */
function grafana(name: string, { title, panels }: Dashboard): object {
  return {
    uid: `circlet-${name}`,
    title,
    tags: ['circlet'],
    schemaVersion: 39,
    editable: true,
    refresh: '30s',
    time: { from: 'now-3h', to: 'now' },
    templating: {
      list: [{ name: 'source', label: 'Prometheus', type: 'datasource', query: 'prometheus' }, NAMESPACE],
    },
    panels: panels.map(panelOf),
  };
}

function panelOf({ title, description, unit, lines }: Panel, i: number): object {
  return {
    id: i + 1,
    type: 'timeseries',
    title,
    description,
    datasource: DATASOURCE,
    gridPos: { x: (i % COLUMNS) * WIDTH, y: Math.floor(i / COLUMNS) * HEIGHT, w: WIDTH, h: HEIGHT },
    fieldConfig: { defaults: { unit, min: title.includes('in a week') ? undefined : 0 }, overrides: [] },
    options: {
      legend: { displayMode: 'list', placement: 'bottom' },
      tooltip: { mode: 'multi', sort: 'desc' },
    },
    targets: Object.entries(lines).map(([legendFormat, expr], line) => ({
      refId: String.fromCharCode('A'.charCodeAt(0) + line),
      datasource: DATASOURCE,
      expr,
      legendFormat,
    })),
  };
}

const RUNBOOKS = 'docs/operations/alerts.md';
/** Where your copy of this repository can be read in a browser. */
const REPOSITORY_URL = 'https://git.example.org/circlet/blob/main';

/** Rules for Prometheus. Strings are written as in JSON, which YAML takes. */
function rules(): string {
  const alerts = Object.entries(ALERTS).map(
    ([name, { expr, for: lasts, severity, summary }]) => `      - alert: ${name}
        expr: ${JSON.stringify(expr)}
        for: ${lasts}
        labels:
          severity: ${severity}
        annotations:
          summary: ${JSON.stringify(summary)}
          runbook: ${RUNBOOKS}#${name.toLowerCase()}
          runbook_url: ${REPOSITORY_URL}/${RUNBOOKS}#${name.toLowerCase()}
`,
  );
  return `# Made by "npm run observability" of panels.ts.
groups:
  - name: circlet
    rules:
${alerts.join('')}`;
}

if (import.meta.main) for (const [path, text] of files()) writeFileSync(new URL(path, import.meta.url), text);

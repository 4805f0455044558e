import { writeFileSync } from 'node:fs';
import { ALERTS, type Dashboard, DASHBOARDS, type Panel } from './panels.ts';

/** The files that `npm run observability` generates from `panels.ts`, by path. */
export function files(): ReadonlyMap<string, string> {
  const dashboards = Object.entries(DASHBOARDS).map(
    ([name, dashboard]) =>
      [`dashboards/${name}.json`, `${JSON.stringify(grafana(name, dashboard), null, 2)}\n`] as const,
  );
  return new Map([...dashboards, ['alerts.yaml', rules()]]);
}

const DATASOURCE = { type: 'prometheus', uid: '$source' };
/** Every Circlet pod has this metric. Without a namespace label the variable is empty, which still matches. */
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

/** A dashboard for Grafana 10 or later, with variables for the data source and the cluster. */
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
/** Set this to the web address of your copy of this repository. */
const REPOSITORY_URL = 'https://git.example.org/circlet/blob/main';

/** The Prometheus rules. Strings are quoted as JSON, which is valid YAML. */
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
  return `# Generated from panels.ts by "npm run observability".
groups:
  - name: circlet
    rules:
${alerts.join('')}`;
}

if (import.meta.main) for (const [path, text] of files()) writeFileSync(new URL(path, import.meta.url), text);

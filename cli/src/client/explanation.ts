import {
  type Fields,
  amount,
  fieldsOf,
  listOf,
  namesIn,
  optionalAmount,
  optionalText,
  text,
} from './shape.ts';

/** How a read or a write came about, as a coordinator tells it in `Circlet-Explain`. Times are milliseconds. */
export interface Explanation {
  readonly traceId: string;
  readonly operations: readonly ExplainedOperation[];
}

export interface ExplainedOperation {
  readonly does: string;
  readonly epoch: number;
  readonly vnode: number;
  readonly replicas: number;
  readonly need: number;
  readonly nodes: readonly {
    readonly node: string;
    readonly role: string;
    readonly skipped: string | undefined;
  }[];
  readonly calls: readonly ExplainedCall[];
  readonly repairs: readonly string[];
}

export interface ExplainedCall {
  readonly node: string;
  readonly asked: string;
  readonly isHint: boolean;
  readonly afterMs: number;
  readonly tookMs: number | undefined;
  readonly outcome: string | undefined;
  readonly digest: string | undefined;
}

/** Throws ShapeError. */
export function readExplanation(json: unknown): Explanation {
  const fields = fieldsOf(json, 'the explanation');
  return { traceId: text(fields, 'traceId'), operations: listOf(fields, 'operations', operationOf) };
}

function operationOf(fields: Fields): ExplainedOperation {
  return {
    does: text(fields, 'does'),
    epoch: amount(fields, 'epoch'),
    vnode: amount(fields, 'vnode'),
    replicas: amount(fields, 'replicas'),
    need: amount(fields, 'need'),
    nodes: listOf(fields, 'nodes', (node) => ({
      node: text(node, 'node'),
      role: text(node, 'role'),
      skipped: optionalText(node, 'skipped'),
    })),
    calls: listOf(fields, 'calls', (call) => ({
      node: text(call, 'node'),
      asked: text(call, 'asked'),
      isHint: call['hint'] === true,
      afterMs: amount(call, 'afterMs'),
      tookMs: optionalAmount(call, 'tookMs'),
      outcome: optionalText(call, 'outcome'),
      digest: optionalText(call, 'digest'),
    })),
    repairs: namesIn(fields, 'repairs'),
  };
}

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useKeptState } from '../shell/kept.ts';
import { Confirm } from '../ui/confirm.tsx';
import { Card } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import { runStep, type Step, STEPS } from './steps.ts';
import { useExperiment, useExperiments } from './use-experiments.ts';

/** `isOut` says that the coordinator does not answer. */
export function Guide({ isOut }: { readonly isOut: boolean }): VNode {
  const experiments = useExperiments();
  // A step stays the current one while its outcome shows, and the button then runs the next one.
  const [{ index, outcome }, setProgress] = useKeptState('guide', { index: 0, outcome: '' });
  const { isBusy, error, run } = useExperiment('guide', isOut);
  const [isAsking, setAsking] = useState(false);
  const offered = outcome === '' ? index : (index + 1) % STEPS.length;
  const step = STEPS[offered] as Step;
  // The buttons are not disabled while busy, because that would take the keyboard's focus from them.
  const unlessBusy = (act: () => void) => () => {
    if (!isBusy) act();
  };
  const perform = (): void => {
    setAsking(false);
    setProgress({ index: offered, outcome: '' });
    run(async () => setProgress({ index: offered, outcome: await runStep(offered, experiments) }));
  };
  const steps = STEPS.map((_, i) => (
    <button
      key={i}
      type="button"
      class="small guide-step"
      aria-current={i === index ? 'step' : undefined}
      aria-disabled={isBusy}
      onClick={unlessBusy(() => setProgress({ index: i, outcome: '' }))}
    >
      {nameOf(i)}
    </button>
  ));
  return (
    <Card title="How a Dynamo works, in a minute" actions={steps}>
      <p class={`notice ${outcome ? 'good' : 'plain'}`} role="status">
        {outcome && <strong>{nameOf(index)}: </strong>}
        {outcome ||
          (isBusy
            ? 'Working. Watch the nodes below.'
            : 'Each step takes one click. Watch the nodes below as it runs.')}
      </p>
      <div class="guide-next">
        <p>
          <strong>{outcome ? `Next: ${step.title}` : step.title}.</strong> {step.text}
        </p>
        <button
          type="button"
          class="primary"
          aria-disabled={isBusy}
          onClick={unlessBusy(step.loss === undefined ? perform : () => setAsking(true))}
        >
          {step.button}
        </button>
      </div>
      {isAsking && (
        <Confirm action={step.title} confirm={perform} cancel={() => setAsking(false)}>
          {step.loss}
        </Confirm>
      )}
      {error && <Failure title="This step failed." error={error} />}
    </Card>
  );
}

const nameOf = (index: number): string => `${index + 1}. ${STEPS[index]?.title}`;

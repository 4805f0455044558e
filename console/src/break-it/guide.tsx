import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from '../ui/load.ts';
import { Card } from '../ui/parts.tsx';
import { Failure } from '../ui/states.tsx';
import type { Experiments } from './experiments.ts';
import { type Step, STEPS } from './steps.ts';

export function Guide({ experiments }: { readonly experiments: Experiments }): VNode {
  const [{ index, outcome }, setProgress] = useState({ index: 0, outcome: '' });
  const { isBusy, error, run } = useAction();
  const step = STEPS[index] as Step;
  // The buttons are not disabled while busy, because that would take the keyboard's focus from them.
  const unlessBusy = (act: () => void) => () => {
    if (!isBusy) act();
  };
  const perform = async (): Promise<void> => {
    setProgress({ index, outcome: '' });
    const result = await step.run(experiments);
    setProgress({ index: (index + 1) % STEPS.length, outcome: result });
  };
  const steps = STEPS.map(({ title }, i) => (
    <button
      key={title}
      type="button"
      class="small guide-step"
      aria-current={i === index ? 'step' : undefined}
      aria-disabled={isBusy}
      onClick={unlessBusy(() => setProgress({ index: i, outcome: '' }))}
    >
      {i + 1}. {title}
    </button>
  ));
  return (
    <Card title="How a Dynamo works, in a minute" actions={steps}>
      <p class={`notice ${outcome ? 'good' : 'plain'}`} role="status">
        {isBusy
          ? 'Working. Watch the replicas below.'
          : outcome || 'Each step takes one click. Watch the replicas below as it runs.'}
      </p>
      <div class="guide-next">
        <p>
          <strong>{step.title}.</strong> {step.text}
        </p>
        <button type="button" class="primary" aria-disabled={isBusy} onClick={unlessBusy(() => run(perform))}>
          {step.button}
        </button>
      </div>
      {error && <Failure title="This step failed." error={error} />}
    </Card>
  );
}

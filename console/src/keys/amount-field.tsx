import type { VNode } from 'preact';
import { useState } from 'preact/hooks';

type Units = Readonly<Record<string, number>>;

export const SECONDS: Units = { seconds: 1, minutes: 60, hours: 3_600, days: 86_400 };
export const BYTES: Units = { bytes: 1, KiB: 1_024 };

interface AmountFieldProps {
  readonly label: string;
  readonly units: Units;
  /** In the smallest unit, as is the argument of `change`. Undefined is an empty field. */
  readonly initial: number | undefined;
  /** The unit of a field that begins empty. */
  readonly emptyUnit?: number;
  readonly change: (amount: number | undefined) => void;
  readonly placeholder?: string;
  readonly isRequired?: boolean;
}

/** A whole number and its unit. It begins with the largest unit that divides the amount. */
export function AmountField({
  label,
  units,
  initial,
  emptyUnit = 1,
  change,
  placeholder,
  isRequired,
}: AmountFieldProps): VNode {
  const [{ text, unit }, setFields] = useState(() => {
    if (initial === undefined) return { text: '', unit: emptyUnit };
    const size = Object.values(units).findLast((each) => initial % each === 0) ?? 1;
    return { text: String(initial / size), unit: size };
  });
  const set = (fields: { text: string; unit: number }): void => {
    setFields(fields);
    change(fields.text === '' ? undefined : Number(fields.text) * fields.unit);
  };
  return (
    <span class="amount">
      <input
        type="number"
        min={1}
        aria-label={label}
        placeholder={placeholder}
        required={isRequired}
        value={text}
        onInput={({ currentTarget }) => set({ text: currentTarget.value, unit })}
      />
      <select
        aria-label={`Unit of ${label}`}
        value={unit}
        onChange={({ currentTarget }) => set({ text, unit: Number(currentTarget.value) })}
      >
        {Object.entries(units).map(([name, size]) => (
          <option key={name} value={size}>
            {name}
          </option>
        ))}
      </select>
    </span>
  );
}

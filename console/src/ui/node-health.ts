export interface NodeHealth {
  readonly status: string;
  readonly ready?: boolean | null | undefined;
  readonly slow?: object | undefined;
}

export const isNotReady = ({ status, ready }: NodeHealth): boolean => status !== 'alive' && ready === false;

export const isWell = ({ status, slow }: NodeHealth): boolean => status === 'alive' && slow === undefined;

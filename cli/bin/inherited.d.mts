export const NOHUP: string;
export function ifVisible<T>(read: () => T): T | undefined;
export function descriptorsOf(pid: number | 'self'): Map<number, string>;
export function inheritedStdio(): (number | 'ignore')[];
export function ignoresHangup(): boolean;

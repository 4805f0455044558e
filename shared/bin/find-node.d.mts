export const PINNED: string;
export const PORTABLE: Readonly<Record<string, string>>;
export function findNode(report?: (line: string) => void): Promise<string>;
export function platformPackage(platform?: string): string;

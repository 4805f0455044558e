export const PINNED: string;
export function findNode(report?: (line: string) => void): Promise<string>;
export function platformPackage(platform?: string): string;

export const SLOW_NODE_ADVICE =
  'Requests go around it if enough other nodes are fast. Check its disk, CPU and network ("A slow node" in docs/operations/troubleshooting.md).';

/** Words the field `slow` of a node, for the command and the console. */
export function slownessOf(
  name: string,
  { replyMs, othersMs }: Readonly<Record<'replyMs' | 'othersMs', number>>,
): string {
  return `${name} is slow: it has recently taken ${replyMs} ms to reply, where the others take up to ${othersMs} ms.`;
}

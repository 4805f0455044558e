import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';

/**
 * Emulated machines: each is a network namespace with its own address, attached to one bridge. They all exist
 * inside the namespaces that `main.ts` creates for this process, and disappear with it.
 */
const SWITCH = 'switch';
const NETNS_DIR = '/run/netns';
const addressOf = (host: number) => `10.77.0.${host}`;
const run = (command: string, ...args: readonly string[]) => {
  execFileSync(command, args, { stdio: ['ignore', 'ignore', 'pipe'] });
};

export class Machines {
  private readonly hosts: ReadonlyMap<string, number>;

  constructor(names: readonly string[]) {
    this.hosts = new Map(names.map((name, i) => [name, i + 1]));
    // `ip` registers namespaces in this directory. A private mount keeps them apart from the host's.
    mkdirSync(NETNS_DIR, { recursive: true });
    run('mount', '-t', 'tmpfs', 'tmpfs', NETNS_DIR);
    run('ip', 'link', 'set', 'lo', 'up');
    run('ip', 'link', 'add', SWITCH, 'type', 'bridge');
    run('ip', 'address', 'add', `${addressOf(254)}/24`, 'dev', SWITCH);
    run('ip', 'link', 'set', SWITCH, 'up');
    for (const [name, host] of this.hosts) {
      const port = `port${host}`;
      run('ip', 'netns', 'add', name);
      run('ip', 'link', 'add', port, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name);
      run('ip', 'link', 'set', port, 'master', SWITCH, 'up');
      run('ip', '-n', name, 'address', 'add', `${addressOf(host)}/24`, 'dev', 'eth0');
      run('ip', '-n', name, 'link', 'set', 'eth0', 'up');
      run('ip', '-n', name, 'link', 'set', 'lo', 'up');
    }
  }

  get names(): readonly string[] {
    return [...this.hosts.keys()];
  }

  address(name: string): string {
    return addressOf(this.hosts.get(name) ?? 0);
  }

  /** Wraps a command so that it runs on the named machine. */
  commandOn(name: string, command: string, args: readonly string[]) {
    return { command: 'ip', args: ['netns', 'exec', name, command, ...args] };
  }

  /** Drops all packets from `from` to `to`. */
  block(from: string, to: string): void {
    run('ip', 'netns', 'exec', to, 'iptables', '-A', 'INPUT', '-s', this.address(from), '-j', 'DROP');
  }

  /** Removes all partitions. */
  heal(): void {
    for (const name of this.names) run('ip', 'netns', 'exec', name, 'iptables', '-F', 'INPUT');
  }
}

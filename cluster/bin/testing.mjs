// `circlet test-cluster`, which is also the child process of startCluster.
import { requireNode } from '../../shared/bin/require-node.mjs';

requireNode();
await import('../src/testing-main.ts');

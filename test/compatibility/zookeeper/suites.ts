// The suites of run.ts, by name.

import { curatorFramework, curatorRecipes } from './curator/suite.ts'
import { kafka } from './kafka/suite.ts'
import { kazoo } from './kazoo/suite.ts'
import type { Suite } from './suite.ts'
import { zkcli } from './zkcli/suite.ts'

export interface Entry {
  readonly suite: Suite
  /** The number of tests that are not excluded. */
  readonly tests: number
}

export const suites: Readonly<Record<string, Entry>> = {
  kazoo: { suite: kazoo, tests: 227 },
  curator: { suite: curatorRecipes, tests: 259 },
  'curator-framework': { suite: curatorFramework, tests: 137 },
  zkcli: { suite: zkcli, tests: 2 },
  kafka: { suite: kafka, tests: 1 },
}

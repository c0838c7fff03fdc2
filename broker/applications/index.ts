// The applications of this broker (architecture.md 5.6). Each is one folder here and one line in this list.

import type { Application } from '../gateway/application.ts'
import { deadLetters } from './dead-letters/index.ts'
import { jobs } from './jobs/index.ts'
import { leases } from './leases/index.ts'
import { registry } from './registry/index.ts'
import { sql } from './sql/index.ts'
import { streams } from './streams/index.ts'
import { tables } from './tables/index.ts'
import { verifiable } from './verifiable/index.ts'
import { zookeeper } from './zookeeper/index.ts'

export const applications: readonly Application[] = [
  leases,
  tables,
  sql,
  zookeeper,
  verifiable,
  jobs,
  streams,
  deadLetters,
  registry,
]

// Locates the backend programs. LOGLOOM_TEST_ENGINES names a directory with `zookeeper/*.jar`, `kafka*/*.jar`,
// `bin/etcd` and `bin/minio`; `test/support/backends/install.sh DIR` creates one.

import { existsSync } from 'node:fs'
import { join } from 'node:path'

export type BackendProgram = 'zookeeper' | 'kafka' | 'kafka-2.8' | 'etcd' | 'minio'

const paths: Readonly<Record<BackendProgram, string>> = {
  zookeeper: 'zookeeper',
  kafka: 'kafka',
  'kafka-2.8': 'kafka-2.8',
  etcd: 'bin/etcd',
  minio: 'bin/minio',
}

/** The program's path, or the reason to skip its tests. @throws in CI if the program is missing */
export function backendProgram(
  name: BackendProgram,
): { readonly path: string } | { readonly skip: string } {
  const root = process.env.LOGLOOM_TEST_ENGINES
  const path = root === undefined ? undefined : join(root, paths[name])
  if (path !== undefined && existsSync(path)) return { path }
  const skip = `no ${name}: run test/support/backends/install.sh DIR and set LOGLOOM_TEST_ENGINES=DIR`
  if (process.env.CI !== undefined) throw new Error(skip)
  return { skip }
}

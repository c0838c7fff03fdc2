// Runs a ZooKeeper server or ensemble from its jars, with production durability.

import { existsSync } from 'node:fs'
import { jarsOf } from '../../test/harness/kafka.ts'
import { NotRunError } from '../../test/harness/not-run-error.ts'
import { launchZooKeeper } from '../../test/harness/zookeeper.ts'
import type { BenchContext } from '../context.ts'

export interface Ensemble {
  /** The client port of each server, on the loopback address. */
  readonly ports: readonly number[]
  readonly pids: readonly number[]
}

/** The Java classpath for ZOOKEEPER_HOME. @throws {NotRunError} if that directory does not exist */
export function installedZooKeeper(): string {
  const { ZOOKEEPER_HOME = '' } = process.env
  if (existsSync(ZOOKEEPER_HOME)) return jarsOf(ZOOKEEPER_HOME)
  throw new NotRunError('ZOOKEEPER_HOME does not point to a directory with the ZooKeeper jars')
}

/** `jars` is a Java classpath. One server runs in standalone mode. Resolves once all servers serve clients. */
export async function startEnsemble(
  context: BenchContext,
  jars: string,
  { servers = 3, javaFlags = ['-Xmx512M'] } = {},
): Promise<Ensemble> {
  const config = ['tickTime=2000', 'initLimit=10', 'syncLimit=5']
  const directory = context.directory('zookeeper')
  const { group, ports } = await launchZooKeeper(jars, directory, { servers, javaFlags, config })
  context.defer(() => group.stop())
  return { ports, pids: group.pids }
}

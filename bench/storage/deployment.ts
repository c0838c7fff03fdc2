// Brokers with `--storage` on one prefix of the bucket, behind a proxy of their own.

import { type Admin, connect } from '../../client/index.ts'
import type { Minio } from '../backends/minio.ts'
import { type Server, startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { type DelayProxy, startProxy } from './proxy.ts'

export interface Deployment {
  readonly proxy: DelayProxy
  /** Starts a broker with an empty directory. In a cluster, each has its own `node` name. */
  readonly addBroker: (node?: string, checkout?: string) => Promise<Server>
}

const secret = 'bench-bench-bench-bench'
let deployments = 0

/** Without `flushIntervalMs`, all settings are the defaults. */
export async function createDeployment(
  context: BenchContext,
  minio: Minio,
  flushIntervalMs = 0,
): Promise<Deployment> {
  const proxy = await startProxy(context, minio.port)
  const options = flushIntervalMs === 0 ? '' : `&flush=${flushIntervalMs}ms`
  const spec = `s3://${minio.bucket}/log${deployments++}?endpoint=${proxy.endpoint}${options}`
  const addBroker: Deployment['addBroker'] = (node, checkout) => {
    const cluster = node === undefined ? [] : ['--node', node, '--cluster-secret', secret]
    const args = ['--storage', spec, ...cluster]
    return startBroker(context, { args, env: minio.env, gauges: false, checkout })
  }
  return { proxy, addBroker }
}

export async function withAdmin<T>(
  { url }: Pick<Server, 'url'>,
  work: (admin: Admin) => Promise<T>,
): Promise<T> {
  const client = await connect(url)
  try {
    return await work(client.admin())
  } finally {
    await client.close()
  }
}

// Converts a standalone broker into a cluster node on a real ZooKeeper. The broker is killed during the handover of its
// log, restarted standalone by mistake, and then joined by other nodes.
//
// Areas: broker/start

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { freePort } from '../../../harness/free-port.ts'
import { backendProgram } from '../../../harness/installed.ts'
import {
  startZooKeeper,
  type ZooKeeperServers,
} from '../../../support/backends/zookeeper-server.ts'
import { type BrokerProcess, cliPath, startBrokerProcess } from '../../../support/broker-process.ts'
import { withDirectory } from '../../../support/temp-directory.ts'

const program = backendProgram('zookeeper')
let servers: ZooKeeperServers

/** How to detect on disk that each step of the handover has completed. */
const steps: Readonly<Record<string, (data: string) => boolean>> = {
  'the cluster expects the log': data =>
    existsSync(join(data, 'metastore/engine/seen.json')) ||
    textOf(join(data, 'metastore/paxos/acceptor')).includes('"version":1'),
  'the log has left the directory': data =>
    textOf(join(data, 'metastore/register')).includes('"left"'),
  'the directory is the cluster’s': data =>
    textOf(join(data, 'cluster.json')).includes('clusterId'),
  'the cluster has the log': data => /"version":[2-9]/.test(registerOf(data)),
}

const registerOf = (data: string): string =>
  textOf(join(data, 'metastore/engine/seen.json')) + textOf(join(data, 'metastore/paxos/acceptor'))

function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, 'latin1') : ''
}

interface Setup {
  readonly data: string
  readonly alone: readonly string[]
  readonly node: readonly string[]
}

/** A directory with the options to run its broker standalone and as a cluster node. */
async function setUp(directory: string, metastoreKind: 'nodes' | 'engine'): Promise<Setup> {
  const secret = join(directory, 'secret')
  writeFileSync(secret, 'a secret that the tests share\n', { mode: 0o600 })
  const engine = `zookeeper://${servers.hosts.join(',')}/${directory.split('/').at(-1)}`
  const alone = ['--loglet', engine]
  const cluster = ['--node', 'n1', '--cluster-secret-file', secret]
  const peers = ['--peers', `n1=ws://127.0.0.1:${await freePort()}`]
  const metastore = metastoreKind === 'engine' ? ['--metastore', engine] : []
  return { data: join(directory, 'data'), alone, node: [...cluster, ...peers, ...metastore] }
}

/** Starts the broker and kills it as soon as the step has completed. */
async function killAt({ data, node }: Setup, isDone: (data: string) => boolean): Promise<void> {
  const args = [cliPath, 'start', '--data', data, '--port', '0', ...node]
  const child = spawn(process.execPath, args, { stdio: 'ignore' })
  const ended = once(child, 'exit')
  const deadline = performance.now() + 30_000
  while (!isDone(data) && performance.now() < deadline)
    await new Promise(resolve => setImmediate(resolve))
  child.kill('SIGKILL')
  await ended
}

async function use<T>(broker: BrokerProcess, work: (url: string) => Promise<T>): Promise<T> {
  try {
    return await work(broker.url)
  } finally {
    await broker.kill('SIGTERM')
  }
}

async function send(url: string, value: string): Promise<void> {
  const client = await connect(url)
  await client.producer().send('t', { value })
  await client.close()
}

async function readAll(url: string): Promise<readonly unknown[]> {
  const client = await connect(url)
  const values: unknown[] = []
  for await (const { value } of client.read('t', { from: 'beginning', until: 'end' }))
    values.push(value)
  await client.close()
  return values
}

describe.skipIf('skip' in program)(
  'a broker with its log on ZooKeeper',
  { timeout: 120_000 },
  () => {
    beforeAll(async () => {
      servers = await startZooKeeper()
    })
    afterAll(() => servers.close())

    it.each(
      Object.entries(steps).map(
        ([step, isDone], i) => [step, i % 2 === 0 ? 'engine' : 'nodes', isDone] as const,
      ),
    )(
      'becomes a node even if it is killed when %s (metastore: %s)',
      async (_, metastore, isDone) => {
        await withDirectory(async directory => {
          const setup = await setUp(directory, metastore)
          const { data, alone, node } = setup
          const sent = ['first']
          await use(await startBrokerProcess({ data, args: alone }), url => send(url, 'first'))
          await killAt(setup, isDone)
          // An accidental standalone start must succeed only if the directory still owns the log.
          const hasLeft = steps['the log has left the directory']?.(data) === true
          const mistake = startBrokerProcess({ data, args: alone })
          if (hasLeft) await expect(mistake).rejects.toThrow('DATA_DIR_FOREIGN')
          else
            await use(await mistake, async url => {
              await send(url, 'still alone')
              sent.push('still alone')
            })
          await use(await startBrokerProcess({ data, args: node }), async url => {
            await send(url, 'in the cluster')
            expect(await readAll(url)).toEqual([...sent, 'in the cluster'])
          })
          await expect(startBrokerProcess({ data, args: alone })).rejects.toThrow(
            'DATA_DIR_FOREIGN',
          )
        })
      },
    )
  },
)

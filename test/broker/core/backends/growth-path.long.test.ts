// Migrates one log while a producer writes: standalone broker → ZooKeeper → three brokers → `native` → tiering to S3.
// Afterwards each broker has exactly the acknowledged records, at their offsets.
//
// Areas: broker/start

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import { freePort, freePorts } from '../../../harness/free-port.ts'
import { backendProgram } from '../../../harness/installed.ts'
import { startMinio } from '../../../support/backends/minio-server.ts'
import { startZooKeeper } from '../../../support/backends/zookeeper-server.ts'
import { type BrokerProcess, runCli, startBrokerProcess } from '../../../support/broker-process.ts'
import { withDirectory } from '../../../support/temp-directory.ts'
import { until } from '../../../support/until.ts'

const minio = backendProgram('minio')
const acksPerStage = 2000

/** Writes small keyed records until it is stopped, and remembers where each was acknowledged. */
function startWriter(client: Client) {
  const acked = new Map<string, string>()
  const producer = client.producer()
  const stopping = new AbortController()
  const running = (async () => {
    for (let n = 0; !stopping.signal.aborted; await sleep(20))
      await Promise.all(
        Array.from({ length: 25 }, async () => {
          const record = { key: `customer ${n % 97}`, value: `order ${n++}` }
          const { partition, offset } = await producer.send('orders', record)
          acked.set(`${partition}/${offset}`, record.value)
        }),
      )
  })()
  return {
    acked,
    /** Resolves after more acknowledgements; rejects if the producer fails. */
    progress: async (): Promise<void> => {
      const goal = acked.size + acksPerStage
      await Promise.race([running, until(() => acked.size >= goal, 120_000)])
    },
    stop: async (): Promise<void> => {
      stopping.abort()
      await running
    },
  }
}

async function readBack(url: string): Promise<Map<string, unknown>> {
  const client = await connect(url)
  const found = new Map<string, unknown>()
  for await (const record of client.read('orders', { from: 'beginning', until: 'end' }))
    found.set(`${record.partition}/${record.offset}`, record.value)
  await client.close()
  return found
}

it.skipIf('skip' in minio || 'skip' in backendProgram('zookeeper'))(
  'keeps every acknowledged record from one broker to a cluster with tiering',
  async ({ annotate }) => {
    const [zookeeper, s3] = await Promise.all([
      startZooKeeper(),
      startMinio('path' in minio ? minio.path : ''),
    ])
    onTestFinished(async () => void (await Promise.all([zookeeper.close(), s3.close()])))
    const ensemble = `zookeeper://${zookeeper.hosts.join()}/logloom`
    const bucket = `s3://${s3.address('archive')}`
    const env = {
      AWS_ACCESS_KEY_ID: s3.credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: s3.credentials.secretAccessKey,
      AWS_EC2_METADATA_DISABLED: 'true',
    }
    const nodes = [0, 1, 2]
    const ports = await freePorts(nodes.length)
    const peers = await Promise.all(
      nodes.map(async i => `n${i}=ws://127.0.0.1:${await freePort()}`),
    )
    const urls = ports.map(port => `ws://127.0.0.1:${port}`)
    const cli = async (...args: string[]): Promise<void> => {
      const { code, stdout, stderr } = await runCli([...args, '--url', urls.join()])
      expect(code, stdout + stderr).toBe(0)
    }

    await withDirectory(async directory => {
      const brokers: BrokerProcess[] = []
      const secret = join(directory, 'secret')
      writeFileSync(secret, 'a secret that the tests share\n', { mode: 0o600 })
      const start = async (i: number, args: readonly string[]): Promise<void> => {
        await brokers[i]?.kill('SIGTERM')
        const data = join(directory, `n${i}`)
        brokers[i] = await startBrokerProcess({ data, port: ports[i] as number, env, args })
      }
      const asNode = (i: number, members = peers): string[] => [
        '--node',
        `n${i}`,
        '--peers',
        members.join(),
        '--cluster-secret-file',
        secret,
      ]
      await start(0, [])
      const client = await connect(urls)
      try {
        await client.admin().createTopic('orders', { partitions: 8 })
        const writer = startWriter(client)
        await writer.progress()

        await cli('log', 'switch', ensemble)
        await cli('log', 'move', 'all', ensemble)
        await writer.progress()

        await start(0, asNode(0, peers.slice(0, 1)))
        for (const i of [1, 2]) {
          await cli('cluster', 'add', ...(peers[i] as string).split('='))
          await start(i, [...asNode(i, peers.slice(0, i + 1)), '--join'])
        }
        await writer.progress()

        await cli('log', 'switch', 'native')
        await cli('log', 'move', 'all', 'native')
        await writer.progress()

        const tiering = ['--tier-to', bucket, '--tier-after-ms', '4s', '--tier-cache-bytes', '0']
        for (const i of nodes) {
          await start(i, [...asNode(i), ...tiering])
          await cli('health', '--wait', '60')
        }
        await writer.progress()
        await writer.stop()
        const { tail } = await client.admin().describeLog()
        await until(async () => {
          const { segments } = await client.admin().describeLog()
          const holding = segments.filter(({ end }) => end !== null && end <= tail)
          return holding.length > 2 && holding.every(({ spec }) => spec === bucket)
        }, 120_000)

        // One broker rebuilds its state, which reads every entry from its current location.
        await brokers[2]?.kill('SIGKILL')
        rmSync(join(directory, 'n2/state/store'), { recursive: true })
        await zookeeper.kill(0)
        await start(2, [...asNode(2), ...tiering])
        for (const url of urls) expect(await readBack(url)).toEqual(writer.acked)
        await cli('log', 'verify')
        await annotate(`${writer.acked.size} acknowledged records were read back from each broker`)
      } finally {
        await client.close()
        await Promise.all(brokers.map(broker => broker.kill('SIGTERM')))
      }
    })
  },
)

// Counts the WebSocket frames between idle nodes on the wire, and times the detection of a node that hangs. It runs the
// last release too, alone and mixed with this build, and prints the figures of each.

import { createRequire } from 'node:module'
import type { Writable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { streamIdOf } from '../../../broker/cluster/rpc/messages.ts'
import { peerGuardLimits } from '../../../broker/cluster/rpc/peer-limits.ts'
import { type Admin, connect } from '../../../client/index.ts'
import { count } from '../../../wire/count.ts'
import { unpackFrame } from '../../../wire/frames/frame.ts'
import { sumBy } from '../../../wire/statistics.ts'
import { lastRelease, withRelease } from '../../compatibility/upgrade/releases.ts'
import { LocalCluster } from '../../harness/cluster.ts'
import { cliPath } from '../../support/broker-process.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

/** The parser of ws, which its types omit. */
const { Receiver } = createRequire(import.meta.url)('ws') as {
  readonly Receiver: new (options: { isServer: boolean }) => Writable
}

const settleMs = 8000
/** One period of the rarest periodic message. */
const measureSeconds = 30
const hangs = 5

/** Returns a filter for one direction of a connection, which reports the kind of each frame. */
function frameCounter(
  isRequests: boolean,
  onFrame: (kind: string) => void,
): (chunk: Buffer) => true {
  const receiver = new Receiver({ isServer: isRequests })
  for (const kind of ['ping', 'pong']) receiver.on(kind, () => onFrame('keepalive'))
  receiver.on('message', (bytes: Buffer) => {
    const { verb, op } =
      streamIdOf(bytes) === undefined
        ? unpackFrame(bytes, peerGuardLimits)
        : { verb: 'stream', op: '' }
    onFrame([verb, op].find(name => typeof name === 'string') ?? 'response')
  })
  let head: Buffer | undefined = Buffer.alloc(0)
  return chunk => {
    if (head === undefined) receiver.write(Buffer.from(chunk))
    else {
      head = Buffer.concat([head, chunk])
      const end = head.indexOf('\r\n\r\n')
      if (end >= 0) receiver.write(head.subarray(end + 4))
      if (end >= 0) head = undefined
    }
    return true
  }
}

/** Starts one node for each CLI, with a proxy for each ordered pair. */
async function startCluster(
  clis: readonly string[],
  onFrame: (pair: string, kind: string) => void,
) {
  const cluster = await LocalCluster.prepare(temporaryDirectory(), clis.length)
  const proxies: TcpProxy[] = []
  onTestFinished(async () => {
    await cluster.stop('SIGKILL')
    await Promise.all(proxies.map(proxy => proxy.close()))
  })
  const proxyOf = (from: number, to: number): Promise<TcpProxy> =>
    TcpProxy.start(cluster.peerPorts[to] as number, {
      noDelay: true,
      onConnection: ({ requests, responses }) => {
        requests.filter = frameCounter(true, kind => onFrame(`${from}→${to}`, kind))
        responses.filter = frameCounter(false, kind => onFrame(`${to}→${from}`, kind))
      },
    })
  await Promise.all(
    clis.map(async (cli, from) => {
      const own = await Promise.all(clis.map((_, to) => proxyOf(from, to)))
      proxies.push(...own)
      await cluster.startNode(from, { cli, peerPortOf: to => own[to]?.port ?? 0 })
    }),
  )
  return cluster
}

async function adminOf(url: string | undefined): Promise<Admin> {
  const client = await connect(url ?? '', { balance: false, brokerTimeoutMs: 60_000 })
  onTestFinished(() => client.close())
  return client.admin()
}

/** @returns the frames per second of the average ordered pair */
async function measure(
  name: string,
  clis: readonly string[],
): Promise<{ cluster: LocalCluster; rate: number }> {
  const [byPair, byKind] = [new Map<string, number>(), new Map<string, number>()]
  const cluster = await startCluster(clis, (pair, kind) => {
    count(byPair, pair)
    count(byKind, kind)
  })
  await sleep(settleMs)
  byPair.clear()
  byKind.clear()
  const startMs = performance.now()
  await sleep(measureSeconds * 1000)
  const seconds = (performance.now() - startMs) / 1000
  const perPair = (frames: number): number => frames / seconds / byPair.size
  const rate = perPair(sumBy([...byPair.values()], Number))
  const kinds = [...byKind].map(([kind, frames]) => `${kind} ${perPair(frames).toFixed(2)}`)
  const highest = (Math.max(...byPair.values()) / seconds).toFixed(1)
  console.log(
    `${name}: ${rate.toFixed(1)} frames/s per pair, at most ${highest} (${kinds.sort().join(', ')})`,
  )
  expect(byPair.size).toBe(clis.length * (clis.length - 1))
  return { cluster, rate }
}

/** Stops the last node repeatedly, and prints how long the first took to report it as down. */
async function timeDetection(name: string, cluster: LocalCluster): Promise<void> {
  const admin = await adminOf(cluster.urls[0])
  const { pid } = cluster.process(cluster.names.length - 1) ?? expect.unreachable()
  const upCount = async (): Promise<number> =>
    (await admin.describeCluster()).nodes.filter(({ up }) => up).length
  const times: number[] = []
  for (let i = 0; i < hangs; i++) {
    await until(async () => (await upCount()) === cluster.names.length)
    // At another phase of the heartbeats each time.
    await sleep(2000 + 130 * i)
    const startMs = performance.now()
    process.kill(pid, 'SIGSTOP')
    await until(async () => (await upCount()) < cluster.names.length)
    times.push(Math.round(performance.now() - startMs))
    process.kill(pid, 'SIGCONT')
  }
  console.log(`${name}: a node that hangs is down after ${times.join(', ')} ms`)
}

const timeout = 600_000

it.each([3, 6])(
  '%d idle nodes send at most 8 frames per second to each other, on average',
  { timeout },
  async nodes => {
    const { cluster, rate } = await measure(`${nodes} nodes`, Array(nodes).fill(cliPath))
    expect(rate).toBeLessThanOrEqual(8)
    if (nodes === 3) await timeDetection('this build', cluster)
  },
)

it('the same count finds the polls and pings of the last release', { timeout }, () =>
  withRelease(lastRelease, async ({ cli }) => {
    const { cluster, rate } = await measure(lastRelease, [cli, cli, cli])
    expect(rate).toBeGreaterThan(16)
    await timeDetection(lastRelease, cluster)
  }),
)

it(
  'nodes of both releases stay connected, and see the load and the replicas of all',
  { timeout },
  () =>
    withRelease(lastRelease, async ({ cli }) => {
      const { cluster } = await measure('mixed', [cliPath, cli, cliPath])
      for (const url of cluster.urls) {
        const admin = await adminOf(url)
        const { missing, events, nodes = [] } = await admin.describeLoad()
        expect([missing, events, nodes.length]).toEqual([[], [], 3])
        const { findings } = await admin.health()
        expect(findings.map(({ code }) => code).filter(code => code !== 'UPGRADE_PENDING')).toEqual(
          [],
        )
      }
    }),
)

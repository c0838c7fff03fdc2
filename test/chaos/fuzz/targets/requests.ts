// Sends mutated frames through the gateway to an in-memory broker, so that each operation parses them.
//
// Invariants: no internal failure (INTERNAL, an exception, an unhandled rejection); each request gets one reply, and
// error codes are listed in docs/reference/errors.md; an invalid frame closes only its own connection.

import { applications } from '../../../../broker/applications/index.ts'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { Authenticator } from '../../../../broker/core/security/authenticator.ts'
import { openSecrets } from '../../../../broker/core/security/open-security.ts'
import { GatewayStats } from '../../../../broker/core/stats/stats.ts'
import { Gateway } from '../../../../broker/gateway/gateway.ts'
import { operations } from '../../../../broker/gateway/operations.ts'
import { type RunningBroker, startBroker } from '../../../../broker/start/start-broker.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import { encodeBatch } from '../../../../wire/batches/batch.ts'
import { errorTable } from '../../../../wire/errors.ts'
import { packFrame, unpackFrame } from '../../../../wire/frames/frame.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { FakeSocket } from '../../../support/fuzz/fake-socket.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import {
  jobOperations,
  requestFrom,
  sqlOperations,
  streamOperations,
  tableOperations,
} from '../../../support/fuzz/request-generator.ts'
import { FixtureHolder } from '../fixture-holder.ts'
import { Finding, must, type Target } from '../target.ts'

/** A switch costs as much as thousands of other requests. */
const costly = ['switchLog', 'sealLog', 'moveSegment', 'trimLog', 'verifyLog']
const removing = ['deleteTopic', 'deleteGroup', 'deleteOffsets', 'deleteRecords', 'resetOffsets']
const often = [
  ...operations.keys(),
  ...tableOperations,
  ...sqlOperations,
  ...jobOperations,
  ...streamOperations,
].filter(name => ![...costly, ...removing].includes(name))
const seedRandom = new FuzzRandom(1)
const replyLimits = { elementsMax: wireLimits.replyElementsMax }
/** The state grows with each topic and group, so the broker is replaced after this many inputs. */
const perBroker = 30_000
const waitMs = 10_000
const waitingMax = 200
const nextIteration = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

const holder = new FixtureHolder(() => Fixture.open(), perBroker)

export const requests: Target = {
  name: 'requests',
  bytesMax: 8192,
  seeds: () => [
    ...Array.from({ length: 200 }, () => requestFrom(seedRandom, often).slice()),
    packFrame({ op: 'produce', id: 1, topic: 't', partition: 0, batch: new Uint8Array(64) }),
    packFrame({ op: 'credit', sub: 1, bytes: 5 }),
    packFrame({ op: 'hello', id: 1, protocol: 1, client: 'again' }),
    packFrame({
      op: 'createTopic',
      id: 1,
      topic: 'compacted',
      config: { 'cleanup.policy': 'compact' },
    }),
  ],
  generate: random => requestFrom(random, operationsFor(random)),
  ...holder.target(fixture => fixture.checkWaiting()),
}

function operationsFor(random: FuzzRandom): readonly string[] {
  if (random.oneIn(4000)) return costly
  if (random.oneIn(200)) return removing
  return random.oneIn(5) ? ['lookup', 'commit', 'commitJobs'] : often
}

process.on('unhandledRejection', error => {
  throw new Finding(`an unhandled rejection: ${String(error)}`, { cause: error })
})

class Fixture {
  private readonly running: RunningBroker
  private readonly gateway: Gateway
  private socket: FakeSocket | undefined
  private fault: Error | undefined
  /** Pending requests. */
  private readonly waiting = new Map<
    number,
    { readonly bytes: Uint8Array; readonly since: number }
  >()
  private refused = false
  /** The last internal error that the broker logged. */
  private internalError: unknown

  private constructor(running: RunningBroker) {
    const settings = resolveSettings({
      flags: { loglet: 'memory', numPartitions: 3, groupSweepIntervalMs: 20 },
    })
    this.running = running
    const logger = {
      info: () => {},
      warn: () => {},
      error: (facts: object) => {
        this.internalError = facts
        this.fault = new Finding(`internal error: ${JSON.stringify(facts)}`)
      },
    }
    this.gateway = new Gateway({
      broker: running.broker,
      applications,
      settings,
      version: '0',
      serverId: 'fuzz',
      logger,
      metrics: () => Promise.resolve({ contentType: '', chunks: [] }),
      stats: new GatewayStats(settings.metricsTopicsMax),
      authenticator: new Authenticator({
        clock: nodeClock,
        random: nodeRandom,
        ...openSecrets({
          clock: nodeClock,
          settings,
          cluster: undefined,
          directory: undefined,
          logger,
        }),
        settings,
        keys: running.broker.security,
        catchUp: () => running.broker.sync(),
        logger,
      }),
    })
  }

  static async open(): Promise<Fixture> {
    const running = await startBroker({
      loglet: 'memory',
      port: 0,
      memoryLogletBytesMax: 64 << 20,
    })
    const fixture = new Fixture(running)
    const batch = encodeBatch([{ key: 'k', value: 'v' }], { now: 1 })
    for (const [n, frame] of [
      { op: 'createTopic', topic: 't', partitions: 3 },
      { op: 'createTopic', topic: 'compacted', config: { 'cleanup.policy': 'compact' } },
      { op: 'createTopic', topic: 'u', partitions: 1 },
      { op: 'createTable', table: 'table' },
      { op: 'produce', topic: 't', partition: 0, batch },
      { op: 'openJobs', topic: 'work', worker: true },
      { op: 'produce', topic: 'work.failed', partition: 0, batch },
      { op: 'createStream', stream: 's' },
      { op: 'createStream', stream: 'json', contentType: 'application/json' },
      { op: 'initProducer' },
      { op: 'openShareGroup', group: 's', topics: ['t'], autoOffsetReset: 'earliest' },
      { op: 'joinGroup', group: 'g', memberId: 'm', topics: ['t', 'u'] },
    ].entries())
      if (!(await fixture.give(packFrame({ ...frame, id: n + 1 }))))
        throw new Error(`setup failed: ${frame.op} was rejected`)
    return fixture
  }

  /** Sends a request; a request that blocks is checked later. Returns false if it was rejected immediately. */
  async give(bytes: Uint8Array): Promise<boolean> {
    const socket = this.open()
    this.refused = false
    const id = idOf(bytes)
    if (id !== undefined) this.waiting.set(id, { bytes, since: performance.now() })
    socket.onMessage(bytes)
    for (let iteration = 0; iteration < 2 || this.waiting.size > waitingMax; iteration++)
      await nextIteration()
    if (this.fault !== undefined) {
      const { fault } = this
      this.fault = undefined
      throw fault
    }
    return !this.refused && !socket.isClosed
  }

  /** @throws a finding if a request has been pending for too long */
  checkWaiting(): void {
    const now = performance.now()
    for (const [id, { bytes, since }] of this.waiting) {
      if (now - since < waitMs) continue
      this.waiting.delete(id)
      throw new Finding('a request got no reply', { input: bytes })
    }
  }

  private open(): FakeSocket {
    if (this.socket !== undefined && !this.socket.isClosed) return this.socket
    const socket = new FakeSocket(bytes => this.receive(bytes))
    this.socket = socket
    // Simulates an HTTP upgrade.
    ;(this.gateway as unknown as { accept(made: FakeSocket, request: object): void }).accept(
      socket,
      { headers: {}, url: '/', socket: {} },
    )
    this.waiting.clear()
    socket.onMessage(packFrame({ op: 'hello', id: 0, protocol: 1, client: 'fuzz' }))
    return socket
  }

  private receive(bytes: Uint8Array): void {
    const { id, op, error } = unpackFrame(bytes, replyLimits)
    const input = typeof id === 'number' ? this.waiting.get(id)?.bytes : undefined
    if (error !== undefined) {
      this.refused = true
      const { code, message } = error as { code: string; message: string }
      if (!Object.hasOwn(errorTable, code))
        this.fault = new Finding(`code ${code} is not listed`, { input })
      if (code === 'INTERNAL')
        this.fault = new Finding(`${message}: ${JSON.stringify(this.internalError)}`, {
          input,
          cause: this.internalError,
        })
    }
    if (typeof id === 'number') this.waiting.delete(id)
    else must(op !== undefined || error !== undefined, 'a frame that is neither a reply nor a push')
  }

  async close(): Promise<void> {
    await this.gateway.drain(0)
    await this.running.close()
  }
}

/** The request's id; undefined for an invalid frame or an operation without a reply. */
function idOf(bytes: Uint8Array): number | undefined {
  try {
    const { id, op, acks } = unpackFrame(bytes)
    const isWrite = op === 'produce' || op === 'produceMany' || op === 'publish'
    const isSilent = op === 'credit' || (isWrite && acks === 0)
    if (isSilent || typeof id !== 'number' || !Number.isSafeInteger(id) || id < 1) return undefined
    return id
  } catch {
    return undefined
  }
}

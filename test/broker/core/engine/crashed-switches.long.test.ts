// What crashed switches, moves and starts leave in a store is no loss, and does not hide one. A broker with an empty
// disk is killed at a write request, and each concurrent request takes effect or not.
//
// Areas: loglets/virtual-log, loglets/block, loglets/striped

import { expect, it } from 'vitest'
import { decodeChain, lastSegment } from '../../../../loglets/chain.ts'
import type { Process } from '../../../simulation/world.ts'
import { testSeed } from '../../../support/seed.ts'
import {
  accessDenied,
  bucketSpec,
  produce,
  readAll,
  type SimBroker,
  SimBucket,
} from './sim-bucket.ts'

const layouts = ['', 'striped:2:', 'striped:3:', 'striped:2:striped:2:']
const addresses = [bucketSpec, bucketSpec, 'etcd://log', 's3://tier']
const writeKinds = ['create', 'remove', 'write']

class CrashingLog {
  private readonly bucket: SimBucket
  private readonly spec: string
  private readonly acked: string[] = []
  private running: SimBroker | undefined

  constructor(bucket: SimBucket, spec: string) {
    this.bucket = bucket
    this.spec = spec
    bucket.isDropped = ({ process }) => !process.alive && bucket.world.rng.chance(0.5)
  }

  /** Starts a broker if none is running. It must have each acknowledged record, and accept another. */
  async start(): Promise<SimBroker> {
    this.running ??= await this.open()
    const { running, acked } = this
    if (acked.length > 0) expect(await readAll(running)).toEqual(acked)
    await produce(running, 'x')
    acked.push(`${acked.length}:x`)
    return running
  }

  crashStart(at: number): Promise<boolean> {
    this.running?.process.kill()
    return this.crash(at, async () => {
      this.running = await this.open()
    })
  }

  /** With `isDenied`, the second stripe cannot be created, so the crash may interrupt the cleanup. */
  async crashSwitch(at: number, spec: string, isDenied = false): Promise<boolean> {
    const { broker } = await this.start()
    const denied = new RegExp(`^0*${lastSegment(await this.bucket.chain()).index + 1}-\\w+\\.1/`)
    const isStriped = spec.startsWith('striped:2:s3') || spec.startsWith('striped:3:')
    if (!isDenied || !isStriped) return this.crash(at, () => broker.switchLog(spec))
    // Vitest would wait for a `rejects` assertion, which never settles after a crash.
    const expectDenied = ({ message }: Error): void => expect(message).toContain('denied')
    return this.crash(at, () => broker.switchLog(spec).catch(expectDenied), denied)
  }

  /** Tiering is a move to another address. */
  async crashMove(at: number, spec: string): Promise<boolean> {
    const { broker, log } = await this.start()
    if (log.chain.segments.length === 1) await broker.sealLog()
    const { index } = this.bucket.world.rng.pick(log.chain.segments.slice(0, -1))
    return this.crash(at, () => broker.moveSegment(index, spec))
  }

  /** Restores the metastore from just before a switch was installed, after which a record was acknowledged. */
  async expectRollbackRejected(spec: string): Promise<void> {
    const { bucket } = this
    const { broker, log } = await this.start()
    const { index } = lastSegment(log.chain)
    await broker.switchLog(spec)
    expect(await (await this.start()).broker.verifyLog()).toMatchObject({ ok: true })
    this.running?.process.kill()
    const version = bucket.versions.findIndex(each => lastSegment(decodeChain(each)).index > index)
    const copy = new SimBucket(1, bucket.world)
    await copy.copyFrom(bucket, version)
    const started = copy.start({ acceptLoss: '' }).then(() => 'started')
    await expect(started).rejects.toThrow('the metastore is outdated')
  }

  private open(): Promise<SimBroker> {
    const { bucket, spec } = this
    return bucket.start(bucket.versions.length === 0 ? { spec } : { spec, acceptLoss: '' })
  }

  /** @returns false if `work` has ended with fewer write requests */
  private async crash(at: number, work: () => Promise<unknown>, denied?: RegExp): Promise<boolean> {
    const { bucket } = this
    let writes = 0
    const killed = new Promise<Process>(resolve => {
      bucket.onRequest = ({ key, kind, process }) => {
        if (!process.alive || !writeKinds.includes(kind)) return
        if (writes++ < at) {
          if (kind === 'create' && denied?.test(key)) throw accessDenied()
          return
        }
        process.kill()
        resolve(process)
      }
    })
    await Promise.race([work(), killed])
    bucket.onRequest = () => {}
    if (writes <= at) return false
    await bucket.driver.sleep(10)
    this.running = undefined
    return true
  }
}

it.each([
  [bucketSpec, `striped:2:${bucketSpec}`],
  ['striped:2:etcd://log', 'striped:3:etcd://log'],
  [`striped:2:${bucketSpec}`, 'striped:2:etcd://log'],
])('starts after two switches from %s to %s have crashed at any requests', async (from, to) => {
  let pairs = 0
  const hasCrashed = { first: true, second: true }
  for (let first = 0; hasCrashed.first; first++) {
    hasCrashed.second = true
    for (let second = 0; hasCrashed.second; second++) {
      await SimBucket.run(async bucket => {
        const log = new CrashingLog(bucket, from)
        hasCrashed.first = await log.crashSwitch(first, to)
        hasCrashed.second = await log.crashSwitch(second, to)
        await log.expectRollbackRejected(to)
      }, testSeed + pairs++).catch((cause: unknown) => {
        throw new Error(`crashes at the write requests ${first} and ${second}`, { cause })
      })
    }
  }
  expect(pairs).toBeGreaterThan(25)
})

it('starts after any sequence of crashed switches, moves and starts', async () => {
  for (let seed = 1000 * testSeed; seed < 1000 * testSeed + 150; seed++) {
    await SimBucket.run(async bucket => {
      const { rng } = bucket.world
      const home = rng.pick(addresses)
      const drawSpec = (): string =>
        rng.pick(layouts) + (rng.chance(0.6) ? home : rng.pick(addresses))
      const log = new CrashingLog(bucket, drawSpec())
      for (let step = 0; step < 8; step++) {
        const at = rng.int(rng.pick([6, 12, 40]))
        const kind = rng.pick(['switch', 'switch', 'switch', 'move', 'start'])
        if (kind === 'switch') await log.crashSwitch(at, drawSpec(), rng.chance(0.2))
        else if (kind === 'move') await log.crashMove(at, drawSpec())
        else await log.crashStart(at)
      }
      await log.expectRollbackRejected(drawSpec())
    }, seed).catch((cause: unknown) => {
      throw new Error(`seed ${seed}`, { cause })
    })
  }
})

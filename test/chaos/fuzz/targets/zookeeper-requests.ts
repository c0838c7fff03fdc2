// Sends bytes to the ZooKeeper port of an in-memory broker, each input on a new connection. The first byte selects
// whether the rest gets a correct length prefix, and whether it follows a valid connect request.
//
// Invariants: the broker logs no error, sends only whole frames, and closes the connection in the end. Another session
// keeps its connection and its node. Memory grows no faster than the stored nodes explain.

import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import {
  connectFrame,
  openSocket,
  requestFrame,
  ZooKeeperClient,
} from '../../../support/broker/applications/zookeeper/client.ts'
import { RequestGenerator } from '../../../support/broker/applications/zookeeper/request-generator.ts'
import {
  createModes,
  op,
  perms,
  type Request,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { FixtureHolder } from '../fixture-holder.ts'
import { must, type Target } from '../target.ts'

const flags = { noLength: 1, noSession: 2 } as const
const base = '/fuzz'
/** Inputs can lock the tree with ACLs, so the broker is replaced often. */
const perBroker = 2000
const waitMs = 30_000
const growthBytesMax = 256 << 20
const holder = new FixtureHolder(() => Fixture.open(), perBroker)

const inputOf = (selected: number, frame: Buffer): Uint8Array =>
  Buffer.concat([Uint8Array.of(selected), frame.subarray(selected & flags.noLength ? 0 : 4)])

function generate(random: FuzzRandom): Uint8Array {
  const length = random.oneIn(8) ? flags.noLength : 0
  if (random.oneIn(16)) return inputOf(length | flags.noSession, connectFrame({ timeoutMs: 0 }))
  if (random.oneIn(16)) return Uint8Array.from({ length: 1 + random.size(256) }, () => random.u32())
  const requests = new RequestGenerator(random, base)
  const rare: readonly (() => Request)[] = [
    () => requests.auth(),
    () => op.setWatches(BigInt(random.below(100)), requests.watchLists()),
    () => op.setWatches2(0n, requests.watchLists()),
    op.whoAmI,
    op.ping,
    op.closeSession,
  ]
  return inputOf(length, requestFrame(random.oneIn(5) ? random.pick(rare)() : requests.next()))
}

const seedRandom = new FuzzRandom(1)

export const zookeeperRequests: Target = {
  name: 'zookeeper-requests',
  seeds: () => Array.from({ length: 200 }, () => generate(seedRandom)),
  generate,
  ...holder.target(fixture => fixture.checkMemory()),
}

class Fixture {
  private readonly running: RunningBroker
  private readonly other: ZooKeeperClient
  private readonly errors: string[]
  private readonly bufferBytesBefore = process.memoryUsage().arrayBuffers

  private constructor(running: RunningBroker, other: ZooKeeperClient, errors: string[]) {
    this.running = running
    this.other = other
    this.errors = errors
  }

  static async open(): Promise<Fixture> {
    const errors: string[] = []
    const error = (...facts: unknown[]): void => void errors.push(JSON.stringify(facts))
    const logger = { info: () => {}, warn: () => {}, error }
    const running = await startBroker({ loglet: 'memory', port: 0, zookeeperPort: 0, logger })
    const other = await ZooKeeperClient.connect({ port: running.zookeeperPort as number })
    const acl = [{ perms: perms.all, scheme: 'auth', id: '' }]
    await other.call(op.auth('digest', 'other:not among the inputs'))
    await other.call(op.create('/private', '', { acl }))
    await other.call(op.create('/private/e', 'kept', { acl, mode: createModes.ephemeral }))
    await other.call(op.getData('/private/e', true))
    return new Fixture(running, other, errors)
  }

  /** @returns whether the response to the input was a success */
  async give(input: Uint8Array): Promise<boolean> {
    const selected = input[0] ?? 0
    const hasSession = (selected & flags.noSession) === 0
    const isFramed = (selected & flags.noLength) === 0
    const body = input.subarray(1)
    const length = Buffer.alloc(4)
    length.writeInt32BE(body.length)
    const sent = [
      ...(hasSession ? [connectFrame({ timeoutMs: 0 }), requestFrame(op.create(base))] : []),
      ...(isFramed ? [length, body, requestFrame(op.closeSession())] : [body]),
    ]
    const output = await this.exchange(Buffer.concat(sent), isFramed)

    const { error, value } = await this.other.send(op.getData('/private/e'))
    this.other.received.splice(-1)
    must(String(value?.data) === 'kept', `the other session got ${error}`)
    must(this.other.events.length === 0, 'the other session got an event')
    must(this.errors.length === 0, `the broker logged ${this.errors.splice(0).join()}`)
    // Without a session, the input may be a four-letter command.
    if (!hasSession) return output.length > 0
    const responses = framesOf(output).filter(frame => frame.readInt32BE(0) !== -1)
    return responses.length > 2 && responses[2]?.readInt32BE(12) === 0
  }

  checkMemory(): void {
    const growth = process.memoryUsage().arrayBuffers - this.bufferBytesBefore
    must(growth < growthBytesMax, `buffers grew by ${growth} bytes`)
  }

  async close(): Promise<void> {
    await this.other.disconnect()
    await this.running.close()
  }

  /** After whole frames the broker must close the connection by itself; otherwise it may wait for the input to end. */
  private async exchange(bytes: Buffer, isFramed: boolean): Promise<Buffer> {
    const chunks: Buffer[] = []
    let isHanging = false
    const socket = openSocket({ port: this.running.zookeeperPort as number })
    socket.on('data', (chunk: Buffer) => chunks.push(chunk))
    socket.setTimeout(waitMs, () => {
      isHanging = true
      socket.destroy()
    })
    if (isFramed) socket.write(bytes)
    else socket.end(bytes)
    await new Promise(resolve => socket.once('close', resolve))
    must(!isHanging, 'the connection stayed open')
    return Buffer.concat(chunks)
  }
}

function framesOf(output: Buffer): Buffer[] {
  const frames: Buffer[] = []
  for (let at = 0; at < output.length; ) {
    const end = at + 4 + (at + 4 <= output.length ? output.readUInt32BE(at) : 0)
    must(end <= output.length && end - at >= 20, 'a truncated response')
    frames.push(output.subarray(at + 4, end))
    at = end
  }
  return frames
}

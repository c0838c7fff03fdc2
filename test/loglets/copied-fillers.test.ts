// A copy stores its fillers itself, and reads like its source on every path.

import { expect, it, onTestFinished } from 'vitest'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { encodeChain, holesMax } from '../../loglets/chain.ts'
import { entryBytesMax, lsn } from '../../loglets/contract.ts'
import { headOf, writeHeadPrefix } from '../../loglets/entry-head.ts'
import { FileLogletProvider } from '../../loglets/file/file-provider.ts'
import { KafkaLogletProvider } from '../../loglets/kafka/kafka-provider.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { LogletRegistry, leafIdsOf } from '../../loglets/registry.ts'
import { dataFrame, fillerFrame } from '../../loglets/striped/frame.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { SimBlockStore } from '../simulation/sim-block-store.ts'
import { SimDisk } from '../simulation/sim-disk.ts'
import { SimZooKeeper } from '../simulation/sim-zookeeper.ts'
import { Rng } from '../simulation/world.ts'
import { ports } from '../support/loglets/fixture.ts'
import { FakeKafka } from '../support/loglets/kafka/fake-kafka.ts'
import { providerOn, realTime } from '../support/loglets/zookeeper/sim-loglets.ts'
import { TestCluster } from './native/cluster.ts'

/** Each position's entry, or its kind of gap. */
type Content = readonly (Buffer | string)[]

/** The marker of each log's first copy. */
const marker = Buffer.from(`00${'ab'.repeat(15)}`, 'hex')

async function openRegistry(): Promise<LogletRegistry> {
  const cluster = await TestCluster.of(5)
  onTestFinished(() => cluster.close())
  const disk = new SimDisk()
  await disk.mkdir('loglets')
  const store = new SimBlockStore({ blockBytes: 16 << 10, parallel: 4 })
  const remote = { kind: 'remote', scope: 'cluster', parse: String, graceMs: 1 } as const
  const { connect } = new FakeKafka(ports.clock, new Rng(1))
  const kafka = new KafkaLogletProvider({ ...ports, connect })
  onTestFinished(() => kafka.close())
  return new LogletRegistry([
    kafka,
    new MemoryLogletProvider(),
    new FileLogletProvider({ disk, root: 'loglets', clock: ports.clock }),
    new BlockLogletProvider({ ...remote, ...ports, open: () => store }),
    providerOn(new SimZooKeeper({ time: realTime(), latencyMs: 0, lagMs: 0 })),
    cluster.at(0).provider,
  ])
}

/** A log whose sealed segment 0 is striped, and has `content`. */
async function openLog(content: Content): Promise<VirtualLog> {
  const registry = await openRegistry()
  const markers = [marker.toString('hex', 1)]
  const hex = (bytes: number): string => (bytes === 15 && markers.pop()) || ports.random.hex(bytes)
  const initialSpec = 'striped:2:memory'
  const log = await VirtualLog.open({
    clock: ports.clock,
    random: { ...ports.random, hex },
    registry,
    metaStore: new MemoryMetaStore(),
    initialSpec,
  })
  onTestFinished(() => log.close())
  for (const [i, id] of leafIdsOf(log.chain.segments[0]?.id ?? '', initialSpec, []).entries()) {
    const stripe = await registry.open(id, 'memory', ports)
    for (const each of content.filter((_, at) => at % 2 === i)) {
      await stripe.append(typeof each === 'string' ? fillerFrame() : dataFrame([each]))
    }
    await stripe.close()
  }
  await log.reconfigure(0, 'memory', 'test')
  return log
}

/** Ranges of fillers between entries, some of which resemble a marker or a placeholder. */
function generate(ranges: number): Content {
  const rng = new Rng(Number(process.env['LOGLOOM_TEST_SEED'] ?? 1))
  const similar = [
    Buffer.of(0),
    marker.subarray(0, -1),
    Buffer.concat([marker, marker]),
    Buffer.alloc(16),
  ]
  return Array.from({ length: ranges }, () => {
    const entry = Buffer.from(rng.hex(20 + rng.int(40)), 'hex')
    writeHeadPrefix(entry.subarray(0, 16))
    return [
      rng.chance(0.3) ? rng.pick(similar) : entry,
      ...Array<string>(1 + rng.int(2)).fill('filler'),
    ]
  }).flat()
}

const show = (each: Uint8Array | string): string =>
  typeof each === 'string' ? each : Buffer.from(each).toString('hex')

async function expectContent(log: VirtualLog, content: Content): Promise<void> {
  for (const method of ['readNext', 'readHeads'] as const) {
    const cut = (each: Uint8Array | string): string =>
      show(method === 'readNext' || typeof each === 'string' ? each : (headOf(each) ?? each))
    const found: string[] = []
    while (found.length < content.length) {
      for (const item of await log[method](lsn(found.length), lsn(content.length), 1 << 16)) {
        if (item.kind === 'entry') found.push(cut(item.bytes))
        else found.push(...Array<string>(item.to - item.from).fill(item.gap))
      }
    }
    expect(found).toEqual(content.map(cut))
  }
  const first = content.slice(0, 30)
  // Slices within a marker, and beyond it.
  for (const end of [1, 16, 40]) {
    const expected = first.map(each => (typeof each === 'string' ? each : each.subarray(0, end)))
    const results = await log.readSlices(
      expected.map((each, at) => ({
        lsn: lsn(at),
        start: 0,
        length: typeof each === 'string' ? end : each.length,
      })),
    )
    expect(results.map(each => show('gap' in each ? each.gap : each))).toEqual(expected.map(show))
  }
}

const chainText = (log: VirtualLog): string => Buffer.from(encodeChain(log.chain)).toString()

it.each([
  'memory',
  'file',
  'kafka://k0,k1,k2/log',
  'striped:2:striped:3:file',
  'native',
  'striped:auto:native',
  'remote://a',
  'striped:3:remote://a',
  'zookeeper://zk1/log',
])('moves a segment with fillers to %s and back, and the chain does not grow', async spec => {
  const content = generate(spec === 'memory' ? holesMax + 1 : 60)
  const log = await openLog(content)
  expect(await log.modify(0, spec, { isMerged: true })).toEqual({ installed: true })
  await expectContent(log, content)
  await expect(log.readSlices([{ lsn: lsn(0), start: 0, length: 99 }])).rejects.toThrow(RangeError)
  expect(await log.modify(0, 'memory')).toEqual({ installed: true })
  await expectContent(log, content)
  expect(chainText(log).length).toBeLessThan(500)
})

it('does not install a copy in which an entry equals the marker, and the next attempt succeeds', async () => {
  const content = [marker, 'filler', Buffer.of(1)]
  const log = await openLog(content)
  await expect(log.modify(0, 'file')).rejects.toMatchObject({ code: 'LOGLET_UNAVAILABLE' })
  expect(await log.modify(0, 'file')).toEqual({ installed: true })
  await expectContent(log, content)
})

it('does not enlarge entries', async () => {
  const log = await openLog(['filler', Buffer.alloc(entryBytesMax - 1)])
  expect(await log.modify(0, 'striped:2:memory')).toEqual({ installed: true })
})

it('keeps trimmed fillers trimmed', async () => {
  const content = generate(20)
  const log = await openLog(content)
  await log.modify(0, 'file')
  await log.prefixTrim(lsn(10))
  await log.modify(0, 'memory')
  await expectContent(log, [...content].fill('trimmed', 0, 10))
})

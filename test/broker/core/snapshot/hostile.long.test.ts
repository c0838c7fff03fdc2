// Malicious archives have valid checksums and invalid contents. They are rejected before anything is written, and no
// other file is read.

import { execFileSync } from 'node:child_process'
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { assert, constantFrom, nat, oneof, property, tuple, uint8Array } from 'fast-check'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { listSnapshots } from '../../../../broker/cli/snapshot/snapshot-list.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { emptyTotals } from '../../../../broker/core/snapshot/check-archive.ts'
import { ItemsError, parseItems } from '../../../../broker/core/snapshot/items.ts'
import {
  packNumbers,
  packPage,
  parseGroups,
  parseProducers,
  parseSecurityEntries,
  parseShareGroups,
  parseTopics,
  RowsError,
  shareGroupRow,
  topicRow,
} from '../../../../broker/core/snapshot/rows.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { compressBatch, encodeBatch } from '../../../../wire/batches/batch.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import {
  batchesOf,
  goodParts,
  goodTotals,
  head,
  type Part,
  topic,
  two,
  writeArchive,
} from '../../../support/broker/core/snapshot/archives.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

let directory: string
let broker: RunningBroker

beforeEach(async () => {
  directory = temporaryDirectory()
  broker = await startBroker({ loglet: 'memory', port: 0 })
})
afterEach(() => broker.close())

/** The valid archive with one part replaced. */
function withPart(type: Part[0], payload: Uint8Array): Part[] {
  return goodParts().map((part): Part => (part[0] === type ? [type, payload] : part))
}

/** The valid archive with a page of a topic's state. hostile-jobs.test.ts has pages with invalid rows. */
const withTopicState = (page: Record<string, unknown>): Part[] =>
  goodParts().toSpliced(-1, 0, [
    'topicState',
    packFrame({ application: 'jobs', items: [], ...page }),
  ])

const named = (name: string): Uint8Array => packPage([topicRow({ ...topic, topic: name })])
const row = topicRow(topic) as Record<string, unknown>
const topics = (change: Record<string, unknown>): Part[] =>
  withPart('topics', packPage([{ ...row, ...change }]))
const group = (offsets: unknown): Part[] =>
  withPart('groups', packPage([{ g: 'g', a: 'sticky', o: offsets }]))
const huge = (): Uint8Array => {
  const bytes = packNumbers([0, 0, 0, 0])
  bytes.set([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff], 8)
  return bytes
}

/** A batch that claims to decompress to 4 GiB. */
async function bomb(): Promise<Uint8Array> {
  const zeros = encodeBatch([{ value: Buffer.alloc(100_000) }], { now: 1500 })
  const batch = Buffer.from(await compressBatch(zeros, 'gzip'))
  batch.writeUInt32BE(0xffff_ffff, 24)
  batch.writeUInt32BE(crc32(batch.subarray(8)), 4)
  return batch
}

const hostile: Readonly<Record<string, () => Part[] | Promise<Part[]>>> = {
  'a name with path traversal': () => withPart('topics', named('../../../../etc/passwd')),
  'an absolute name': () => withPart('topics', named('/etc/passwd')),
  'a directory name': () => withPart('topics', named('..')),
  'a name with a zero byte': () => withPart('topics', named('a\u0000b')),
  'an overlong name': () => withPart('topics', named('x'.repeat(250))),
  'an empty name': () => withPart('topics', named('')),
  'a name that is a number': () => topics({ n: 7 }),
  'a duplicate topic': () => withPart('topics', packPage([row, row])),
  'offsets beyond 2^53': () => topics({ r: huge() }),
  'an end before the start': () => topics({ r: packNumbers([4, 0, 0, 0]) }),
  'more partitions than bounds': () => topics({ r: packNumbers([0, 4]) }),
  'too many partitions': () => topics({ e: [[300_000, new Uint8Array()]] }),
  'no partitions': () => topics({ e: [], r: new Uint8Array() }),
  'epochs that shrink': () =>
    topics({
      e: [
        [2, new Uint8Array()],
        [1, packNumbers([0, 0])],
      ],
      r: packNumbers([0, 4]),
    }),
  'configuration that is a list': () => topics({ c: ['retention.ms', '1'] }),
  'configuration values that are maps': () => topics({ c: { 'retention.ms': {} } }),
  'a thousand configuration keys': () =>
    topics({ c: Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`k${i}`, 'v'])) }),
  'rows that are not a list': () => withPart('topics', packFrame({ rows: 'all' })),
  'a page that is not msgpack': () => withPart('topics', Buffer.from([0xc1, 0xff])),
  'excessive nesting': () =>
    withPart('topics', Buffer.concat([Buffer.alloc(50_000, 0x91), Buffer.from([0xc0])])),
  'a list of four billion': () =>
    withPart(
      'topics',
      Buffer.from([0x81, 0xa4, ...Buffer.from('rows'), 0xdd, 0xff, 0xff, 0xff, 0xff]),
    ),
  'an extension type': () => withPart('topics', Buffer.from([0x81, 0xa1, 0x61, 0xd4, 0x01, 0x00])),
  'a group with an unknown topic': () => group([[7, 0, 0, '', 0]]),
  'a group with an unknown partition': () => group([[0, 9, 0, '', 0]]),
  'an offset past the end': () => group([[0, 0, 5, '', 0]]),
  'a negative offset': () => group([[0, 0, -1, '', 0]]),
  'a fraction': () => group([[0, 0, 0.5, '', 0]]),
  'oversized metadata': () => group([[0, 0, 0, 'x'.repeat(10_000), 0]]),
  'an oversized group name': () =>
    withPart('groups', packPage([{ g: 'g'.repeat(32_768), a: 'sticky', o: [] }])),
  'an unknown assignor': () => withPart('groups', packPage([{ g: 'g', a: 'evil', o: [] }])),
  'one name for two kinds of groups': () => {
    const share = {
      group: 'g',
      deliveryCountLimit: 1,
      keepsDead: false,
      topics: [],
      partitions: [],
    }
    return goodParts().flatMap((part): Part[] =>
      part[0] === 'groups' ? [part, ['shares', packPage([shareGroupRow(share)])]] : [part],
    )
  },
  'a producer above the counter': () => withPart('producers', packPage([{ i: 99, e: 0, x: 'tx' }])),
  'an unknown kind of security entry': () =>
    goodParts().flatMap((part): Part[] =>
      part[0] === 'producers' ? [part, ['security', packPage([{ k: 'root' }])]] : [part],
    ),
  'a hash that is too short': () =>
    goodParts().flatMap((part): Part[] => {
      const key = { k: 'key', i: 'a'.repeat(16), p: 'User:a', h: Buffer.alloc(8), d: '', c: 0 }
      return part[0] === 'producers' ? [part, ['security', packPage([key])]] : [part]
    }),
  'no head': () => goodParts().slice(1),
  'two heads': () => [goodParts()[0] as Part, ...goodParts()],
  'a head without position': () => withPart('head', packFrame({ ...head, position: 'here' })),
  'topics after batches': () => [...goodParts(), ['topics', packPage([row])]],
  'batches of an unknown topic': () => withPart('batches', batchesOf(5, 0, [[0, 2, 1500, two]])),
  'batches of an unknown partition': () =>
    withPart('batches', batchesOf(0, 2, [[0, 2, 1500, two]])),
  'batches past the end': () =>
    withPart(
      'batches',
      batchesOf(0, 0, [
        [0, 2, 1500, two],
        [2, 4, 1500, two],
        [4, 6, 1500, two],
      ]),
    ),
  'too few batches': () => withPart('batches', batchesOf(0, 0, [[0, 2, 1500, two]])),
  'no batches': () => goodParts().filter(([type]) => type !== 'batches'),
  'overlapping batches': () =>
    withPart(
      'batches',
      batchesOf(0, 0, [
        [0, 2, 1500, two],
        [1, 3, 1500, two],
      ]),
    ),
  'a batch with the wrong offset span': () =>
    withPart('batches', batchesOf(0, 0, [[0, 4, 1500, two]])),
  'decreasing append times': () =>
    withPart(
      'batches',
      batchesOf(0, 0, [
        [0, 2, 1600, two],
        [2, 4, 1500, two],
      ]),
    ),
  'append times after the snapshot': () =>
    withPart(
      'batches',
      batchesOf(0, 0, [
        [0, 2, 1500, two],
        [2, 4, 3_000_000, two],
      ]),
    ),
  'a batch with a wrong CRC': () => {
    const bad = Buffer.from(two)
    bad[bad.length - 1] = (bad[bad.length - 1] as number) ^ 1
    return withPart(
      'batches',
      batchesOf(0, 0, [
        [0, 2, 1500, two],
        [2, 4, 1600, bad],
      ]),
    )
  },
  'the state of a missing topic': () => withTopicState({ index: 1 }),
  'the state of a topic without an index': () => withTopicState({ index: -1 }),
  'the state of a topic without items': () => withTopicState({ index: 0, items: 7 }),
  'a batch that claims gigabytes': async () =>
    withPart('batches', batchesOf(0, 0, [[0, 1, 1500, await bomb()]])),
  'an item that ends early': () =>
    withPart('batches', batchesOf(0, 0, [[0, 2, 1500, two]]).subarray(0, 50)),
}

describe('a malicious archive', () => {
  it.each(Object.keys(hostile))('is rejected: %s', async what => {
    const path = join(directory, 'bad.snapshot')
    const parts = await (hostile[what] as () => Part[] | Promise<Part[]>)()
    await writeArchive(path, parts)
    const { applied } = broker.broker
    const before = await readFile(path)
    await connected(broker.url, async connection => {
      await expect(restoreSnapshot(connection, path)).rejects.toMatchObject({
        code: 'SNAPSHOT_CORRUPT',
        details: { path },
      })
    })
    expect(broker.broker.applied).toBe(applied)
    expect(await readdir(directory)).toEqual(['bad.snapshot'])
    expect((await readFile(path)).equals(before)).toBe(true)
    expect(Object.keys(Object.prototype)).toEqual([])
  })

  it('is rejected if its totals do not match its contents', async () => {
    const path = join(directory, 'bad.snapshot')
    await writeArchive(path, goodParts(), { ...goodTotals, records: 5 })
    await connected(broker.url, connection =>
      expect(restoreSnapshot(connection, path)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' }),
    )
  })

  it('causes no allocation for a chunk larger than the file', async () => {
    const path = join(directory, 'bad.snapshot')
    await writeArchive(path, goodParts())
    const bytes = await readFile(path)
    for (const length of [0xffff_ffff, 64 << 20, 1 << 20]) {
      bytes.writeUInt32BE(length, 12)
      await writeFile(path, bytes)
      const before = process.memoryUsage().arrayBuffers
      await connected(broker.url, connection =>
        expect(restoreSnapshot(connection, path)).rejects.toMatchObject({
          code: 'SNAPSHOT_CORRUPT',
        }),
      )
      expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(32 << 20)
    }
  })

  it('is rejected if it is a link, a pipe or a directory', async () => {
    const real = join(directory, 'real')
    await mkdir(real)
    await writeArchive(join(real, 'good.snapshot'), goodParts())
    const folder = join(directory, 'links')
    await mkdir(folder)
    await symlink(join(real, 'good.snapshot'), join(folder, 'link.snapshot'))
    await mkdir(join(folder, 'folder.snapshot'))
    execFileSync('mkfifo', [join(folder, 'pipe.snapshot')])
    expect(await listSnapshots(folder, { verify: true })).toEqual([])
    await connected(broker.url, async connection => {
      for (const name of ['link', 'folder', 'pipe'])
        await expect(
          restoreSnapshot(connection, join(folder, `${name}.snapshot`)),
        ).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    })
  })

  it('cannot pollute prototypes through configuration keys', async () => {
    const path = join(directory, 'bad.snapshot')
    const config = JSON.parse('{"__proto__":"polluted"}') as Record<string, unknown>
    await writeArchive(path, topics({ c: config }))
    await connected(broker.url, connection =>
      expect(restoreSnapshot(connection, path)).rejects.toBeInstanceOf(LogloomError),
    )
    expect(({} as Record<string, unknown>)['polluted']).toBeUndefined()
    expect(broker.broker.topicByName('orders')).toBeUndefined()
  })
})

describe('the page and item parsers', () => {
  const pages = goodParts().map(([, payload]) => payload)
  /** Random bytes, or valid input with a few bytes changed. */
  const input = oneof(
    uint8Array({ maxLength: 300 }),
    tuple(constantFrom(...pages), nat(), uint8Array({ minLength: 1, maxLength: 4 })).map(
      ([page, at, bytes]) => {
        const changed = Uint8Array.from(page)
        changed.set(bytes.subarray(0, changed.length - (at % changed.length)), at % changed.length)
        return changed
      },
    ),
  )
  const readers = [parseTopics, parseGroups, parseShareGroups, parseProducers, parseSecurityEntries]

  it('return a value or throw a known error for any bytes', async () => {
    await assert(
      property(input, bytes => {
        for (const read of [...readers, (b: Uint8Array) => parseItems(b, 1 << 20)])
          try {
            read(bytes)
          } catch (error) {
            const isTheirs =
              error instanceof RowsError ||
              error instanceof ItemsError ||
              error instanceof LogloomError
            if (!isTheirs) throw error
          }
      }),
      { numRuns: 20_000 },
    )
    expect(emptyTotals().topics).toBe(0)
  })
})

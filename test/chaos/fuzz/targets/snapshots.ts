// Snapshot archives: mutated files, and archives of mutated chunks with valid numbers, lengths, checksums and totals.
//
// Invariants: SNAPSHOT_CORRUPT is the only rejection; the summary agrees with the content; an accepted archive survives
// a round trip; each offset of each partition occurs once; time is proportional to the size.

import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { ArchiveReader } from '../../../../broker/core/snapshot/archive-reader.ts'
import {
  ArchiveCheck,
  checkArchive,
  parseBatchesChunk,
  readSummary,
} from '../../../../broker/core/snapshot/check-archive.ts'
import {
  archiveMagic,
  type ChunkType,
  chunkHeader,
  chunkHeaderBytes,
  chunkTypes,
  magicBytes,
  trailer,
  trailerBytes,
} from '../../../../broker/core/snapshot/format.ts'
import { parseItems } from '../../../../broker/core/snapshot/items.ts'
import {
  packNumbers,
  packPage,
  parseTopics,
  producerRow,
  shareGroupRow,
  topicRow,
} from '../../../../broker/core/snapshot/rows.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import {
  batchesOf,
  goodParts,
  head,
  type Part,
  topic,
  two,
} from '../../../support/broker/core/snapshot/archives.ts'
import { MsgpackGenerator } from '../../../support/fuzz/msgpack-generator.ts'
import { Mutator } from '../../../support/fuzz/mutator.ts'
import type { FuzzRandom } from '../../../support/fuzz/random.ts'
import { createDirectory, removeDirectorySync } from '../../../support/temp-directory.ts'
import { inTime } from '../in-time.ts'
import { must, rejectedWith, type Target } from '../target.ts'

const codes = new Set(['SNAPSHOT_CORRUPT'])
const messageCharactersMax = 2000
const bytesMax = 16_384
const names = Object.keys(chunkTypes) as readonly ChunkType[]
const nameOf = new Map(names.map(name => [chunkTypes[name] as number, name]))
let directory: string | undefined
let generator: MsgpackGenerator | undefined
let mutator: { readonly of: FuzzRandom; readonly it: Mutator } | undefined

export const snapshots: Target = {
  name: 'snapshots',
  bytesMax,
  seeds: () => seedParts().map(parts => sealed(parts)),
  generate: random => sealed(changed(random)),
  reseal,
  run: input => inTime(input, () => read(input)),
  close: () => {
    if (directory !== undefined) removeDirectorySync(directory)
    directory = undefined
    return Promise.resolve()
  },
}

async function read(input: Uint8Array): Promise<boolean> {
  directory ??= createDirectory()
  const path = join(directory, 'a.snapshot')
  writeFileSync(path, input)
  let checked: Awaited<ReturnType<typeof checkArchive>>
  try {
    checked = await checkArchive(path)
  } catch (error) {
    const { message } = error as Error
    must(message.length <= messageCharactersMax, 'the error echoes the file content')
    // The summary of a corrupt archive may still be readable.
    await readSummary(path).catch((other: unknown) => rejectedWith(other, codes))
    return rejectedWith(error, codes)
  }
  const { head: ofWhole, totals, sha256, topics } = checked
  const summary = await readSummary(path)
  must(
    isDeepStrictEqual(summary, { head: ofWhole, totals, sha256, bytes: input.length }),
    'the summary differs',
  )
  must(
    isDeepStrictEqual(parseTopics(packPage(topics.map(topicRow))), topics),
    'topics change when written',
  )
  await everyOffset(path, checked)
  return true
}

/** Counts independently of the product's own check. */
async function everyOffset(
  path: string,
  { topics, totals }: Awaited<ReturnType<typeof checkArchive>>,
): Promise<void> {
  const next = new Map<string, number>()
  let records = 0
  const reader = await ArchiveReader.open(path)
  try {
    for await (const chunk of reader.chunks()) {
      if (chunk.type !== 'batches') continue
      const { index, partition, items } = parseBatchesChunk(path, chunk)
      for (const item of parseItems(items, bytesMax)) {
        const location = `${index}[${partition}]`
        must(item.offset >= (next.get(location) ?? 0), 'duplicate offsets')
        next.set(location, item.next)
        records += item.header?.count ?? 0
      }
    }
  } finally {
    await reader.close()
  }
  must(records === totals.records, 'the record count differs')
  for (const [index, { ranges }] of topics.entries())
    for (const [partition, [start, end]] of ranges.entries())
      must(start === end || next.get(`${index}[${partition}]`) === end, 'a partition ends early')
}

function seedParts(): Part[][] {
  const second = {
    ...topic,
    topic: 'second',
    epochs: [[1, []]] as const,
    ranges: [[3, 9]] as const,
  }
  const share = {
    group: 's',
    deliveryCountLimit: 5,
    keepsDead: true,
    topics: [0],
    partitions: [[0, 0, 4, [1, 1, 0, 0], [[2, 1]]]] as const,
  }
  const key = { k: 'key', i: 'a'.repeat(16), p: 'User:a', h: new Uint8Array(32), d: 'd', c: 1000 }
  const acl = {
    k: 'acl',
    principal: 'User:*',
    resource: 'topic',
    name: 'orders',
    operation: 'read',
  }
  const rows: readonly (readonly [ChunkType, readonly unknown[]])[] = [
    ['topics', [topicRow(topic), topicRow(second)]],
    [
      'groups',
      [
        { g: 'g', a: 'range', o: [[0, 0, 3, 'm', 1600]] },
        { g: 'g', a: 'range', o: [[1, 0, 9, '', 0]] },
      ],
    ],
    ['shares', [shareGroupRow(share)]],
    ['producers', [producerRow({ id: 3, epoch: 1, transactionalId: 'User:a tx' })]],
    ['security', [key, acl, { k: 'quota', p: 'User:*', q: { producerByteRate: 100 } }]],
  ]
  return [
    goodParts(),
    [
      ['head', packFrame({ ...head })],
      ...rows.map(([type, page]): Part => [type, packPage(page)]),
      [
        'batches',
        batchesOf(0, 0, [
          [0, 2, 1500, two],
          [2, 4, 1600, two],
        ]),
      ],
      [
        'batches',
        batchesOf(1, 0, [
          [2, 4, 1500, two],
          [4, 9, 1500, new Uint8Array()],
        ]),
      ],
    ],
    [
      ['head', packFrame({ ...head })],
      ['topics', packPage([{ ...(topicRow(topic) as object), r: packNumbers([0, 2, 0, 0]) }])],
      ['batches', batchesOf(0, 0, [[0, 2, 1500, two]])],
    ],
    [['head', packFrame({ ...head })]],
  ]
}

/** A valid archive with one or two mutated chunks. */
function changed(random: FuzzRandom): Part[] {
  const parts = [...random.pick(seedParts())]
  if (generator?.random !== random) generator = new MsgpackGenerator(random)
  if (mutator?.of !== random) mutator = { of: random, it: new Mutator(random, bytesMax / 2) }
  for (let changes = random.below(3); changes > 0; changes--) {
    const at = random.below(parts.length)
    const [type, payload] = parts[at] as Part
    const other = random.pick(parts)[1]
    const kind = random.below(12)
    if (kind === 0) parts.splice(at, 1)
    else if (kind === 1) parts.splice(at, 0, random.pick(parts))
    else if (kind === 2) parts[at] = [random.pick(names.slice(0, -1)), payload]
    else if (kind === 3) {
      generator.begin()
      generator.map(1)
      generator.text('rows')
      generator.value(5)
      parts[at] = [type, generator.end().slice()]
    } else parts[at] = [type, mutator.it.mutate(payload, other).slice()]
    if (parts.length === 0) break
  }
  return parts
}

/** Encodes an archive with valid framing, checksums and totals. */
function sealed(parts: readonly Part[]): Uint8Array {
  const check = new ArchiveCheck('')
  try {
    for (const [type, payload] of parts) check.add({ type, at: 0, payload }, new Uint8Array())
  } catch {
    // The reader will reject this part, so keep the previous totals.
  }
  const pieces: Uint8Array[] = [archiveMagic()]
  for (const [number, [type, payload]] of parts.entries())
    pieces.push(chunkHeader(type, number, [payload]), payload)
  const before = Buffer.concat(pieces)
  const sha256 = createHash('sha256').update(before).digest()
  const footer = packFrame({ ...check.counted, sha256 })
  const header = chunkHeader('footer', parts.length, [footer])
  return Uint8Array.from(Buffer.concat([before, header, footer, trailer(before.length)]))
}

/** Walks the chunks and fixes their numbers and CRCs, the footer's SHA-256 and the trailer. */
function reseal(input: Uint8Array, random: FuzzRandom): void {
  const end = input.length - trailerBytes
  if (end < magicBytes + chunkHeaderBytes) return
  const view = new DataView(input.buffer, input.byteOffset, input.length)
  let at = magicBytes
  for (let number = 0; at + chunkHeaderBytes <= end; number++) {
    const start = at + chunkHeaderBytes
    const declared = view.getUint32(at + 4)
    if (start + declared > end && !random.oneIn(8)) view.setUint32(at + 4, end - start)
    const next = Math.min(end, start + view.getUint32(at + 4))
    if (!random.oneIn(16)) view.setUint32(at + 8, number)
    const isLast = next === end
    if (isLast && nameOf.get(input[at] ?? 0) === 'footer') {
      const location = Buffer.from(input.buffer, input.byteOffset + start, next - start).indexOf(
        'sha256',
      )
      const digest = start + location + 8
      if (location >= 0 && digest + 32 <= next)
        input.set(createHash('sha256').update(input.subarray(0, at)).digest(), digest)
    }
    view.setUint32(at + 12, crc32(input.subarray(start, next), crc32(input.subarray(at, at + 12))))
    if (isLast) {
      input.set(trailer(at), end)
      return
    }
    at = next
  }
}

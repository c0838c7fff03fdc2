// Merkle trees, tiles and checkpoints, compared with the recursive definitions of RFC 6962.

import { createPrivateKey } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import {
  formatVerifierKey,
  isSignedBy,
  newSigningKey,
  parseCheckpoint,
  parseVerifierKey,
  signCheckpoint,
  type VerifierKey,
} from '../../../../../broker/applications/verifiable/tlog/checkpoint.ts'
import {
  decodeRecord,
  encodeRecord,
} from '../../../../../broker/applications/verifiable/tlog/entries.ts'
import {
  appendLeaf,
  auditPath,
  type Frontier,
  leafHash,
  rootOf,
  verifyInclusion,
} from '../../../../../broker/applications/verifiable/tlog/merkle.ts'
import {
  decodeTile,
  encodeTile,
  frontierOf,
  parseTilePath,
  type Tile,
  tileIn,
} from '../../../../../broker/applications/verifiable/tlog/tiles.ts'
import { latin1Of } from '../../../../../broker/core/batches/latin1.ts'
import { referenceRoot } from '../../../../support/broker/applications/verifiable/reference.ts'

const entries = Array.from({ length: 600 }, (_, i) => String(i).padEnd(i % 2 === 0 ? 33 : 1))
const rootOver = (from: number, to: number): string =>
  latin1Of(referenceRoot(entries.slice(from, to).map(entry => Buffer.from(entry))))
const read = async ({ level, index, width }: Tile): Promise<string[]> => {
  const leaves = 256 ** Number(level)
  const at = (i: number): number => (index * 256 + i) * leaves
  return Array.from({ length: width }, (_, i) => rootOver(at(i), at(i + 1)))
}

describe.each([0, 1, 2, 7, 255, 256, 257, 512, 600])('a tree of %i leaves', size => {
  const root = rootOver(0, size)

  it('has the same frontier from its leaves and from the tiles of a larger tree', async () => {
    const frontier: Frontier = { size: 0, hashes: [] }
    for (const entry of entries.slice(0, size)) appendLeaf(frontier, leafHash(entry))
    expect(rootOf(frontier)).toBe(root)
    expect(await frontierOf([0, size], entries.length, read)).toEqual(frontier)
  })

  it('proves a leaf only at its own index', async () => {
    expect(verifyInclusion(root, size, [], { size, root })).toBe(false)
    for (const index of size === 0 ? [] : [0, size >> 1, size - 1]) {
      const path = auditPath(index, size).map(async range =>
        rootOf(await frontierOf(range, size, read)),
      )
      const [leaf, proof] = [leafHash(entries[index] as string), await Promise.all(path)]
      expect(verifyInclusion(leaf, index, proof, { size, root })).toBe(true)
      expect(verifyInclusion(leaf, index ^ 1, proof, { size, root })).toBe(false)
      expect(verifyInclusion(leafHash('other'), index, proof, { size, root })).toBe(false)
      expect(verifyInclusion(leaf, index, [...proof, leaf], { size, root })).toBe(false)
    }
  })
})

describe('tiles', () => {
  it("have the widths of the specification's example", () => {
    const widths = (
      [
        [0, 272],
        [0, 273],
        [1, 0],
        [1, 1],
        [2, 0],
        [3, 0],
      ] as const
    ).map(([level, index]) => tileIn(70_000, level, index).width)
    expect(widths).toEqual([256, 112, 256, 17, 1, 0])
  })

  it('have one path each', () => {
    expect(parseTilePath('63/x001/x234/067')).toEqual({ level: 63, index: 1_234_067, width: 256 })
    expect(parseTilePath('entries/000.p/255')).toEqual({ level: 'entries', index: 0, width: 255 })
    const malformed = [
      '0/0',
      '00/000',
      '64/000',
      '0/x000/001',
      '0/001/002',
      '0/000.p/0',
      '0/000.p/256',
      '0/000.p/01',
    ]
    expect(malformed.filter(parseTilePath)).toEqual([])
  })

  it('are rejected if they are too short or too long', () => {
    const tile = { level: 'entries', index: 0, width: 2 } as const
    const data = encodeTile(tile, ['\0', 'abc'])
    expect(decodeTile(tile, data)).toEqual(['\0', 'abc'])
    for (const wrong of [data.slice(0, -1), data.slice(0, 3), `${data}\0`])
      expect(decodeTile(tile, wrong)).toBeUndefined()
  })
})

it('a checkpoint verifies only unchanged and with its key, whoever else has signed it', () => {
  const [own, other] = [createPrivateKey(newSigningKey()), createPrivateKey(newSigningKey())]
  const checkpoint = { origin: 'example.com/log', size: 7, root: rootOver(0, 7) }
  const text = formatVerifierKey(checkpoint.origin, own)
  const key = parseVerifierKey(text) as VerifierKey
  const [note, foreign] = [signCheckpoint(checkpoint, own), signCheckpoint(checkpoint, other)]
  expect(parseCheckpoint(note)).toEqual(checkpoint)
  const cosigned = foreign + note.split('\n\n')[1]
  const notes = [note, cosigned, foreign, note.replace('\n7\n', '\n8\n'), note.slice(0, -9)]
  expect(notes.map(each => isSignedBy(each, key))).toEqual([true, true, false, false, false])
  expect(parseVerifierKey(text.replace('log', 'lag'))).toBeUndefined()
})

it('an encoded record keeps null apart from empty, and is rejected if it is truncated', () => {
  const headers = [
    ['a', Buffer.of()],
    ['a', Buffer.alloc(70_000, 1)],
  ] as const
  const record = { timestamp: 2 ** 50, key: null, value: Buffer.of(), headers }
  const bytes = encodeRecord(record)
  expect(JSON.stringify(decodeRecord(bytes))).toBe(JSON.stringify(record))
  for (const end of [0, 12, 21, -1]) expect(decodeRecord(bytes.subarray(0, end))).toBeUndefined()
})

it('a record has only one encoding', () => {
  const bytes = Buffer.from(encodeRecord({ timestamp: 0, key: null, value: null, headers: [] }))
  expect(decodeRecord(bytes)).toBeDefined()
  // The timestamp 2^64 − 1, which rounds to that of the record, and the length −2.
  for (const edited of [Buffer.from(bytes).fill(0xff, 0, 8), Buffer.from(bytes).fill(0xfe, 11, 12)])
    expect(decodeRecord(edited)).toBeUndefined()
})

// `logloom proof create` and `check`. A receipt is a c2sp.org/tlog-proof whose extra data is the encoded record:
//
//   c2sp.org/tlog-proof@v1 \n extra base64(record) \n index N \n { base64(hash) \n } \n checkpoint

import { setTimeout as sleep } from 'node:timers/promises'
import type { Connection } from '../../../client/connection/connection.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { parseHash } from '../../applications/verifiable/tlog/checkpoint.ts'
import {
  decodeRecord,
  encodeRecord,
  entryOf,
  type HashedRecord,
  isAbortedGap,
  recordsIn,
} from '../../applications/verifiable/tlog/entries.ts'
import {
  auditPath,
  type Hash,
  leafHash,
  rootOf,
  verifyInclusion,
} from '../../applications/verifiable/tlog/merkle.ts'
import { jsonBytes, jsonHeaders } from '../../core/batches/json-record.ts'
import { latin1Bytes } from '../../core/batches/latin1.ts'
import { withConnection } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeJson, writeResult, writeText } from '../base/output.ts'
import { printableJson } from '../base/printable.ts'
import { readKeys, readTextFile, requireSigned } from './keys.ts'
import { parseSignedTree, partitionsOf, proofInvalid, RemoteTree } from './remote-tree.ts'

interface CreateOptions extends GlobalOptions {
  readonly offset: number
  readonly partition?: number
}

const formatLine = 'c2sp.org/tlog-proof@v1'
const pollMs = 250
const waitMsMax = 30_000

export function createReceipt(topic: string, o: CreateOptions): Promise<void> {
  return withConnection(o.url, async connection => {
    const { offset, partition = 0 } = o
    if (o.partition === undefined && (await partitionsOf(connection, topic)).length > 1)
      throw new UsageError(`${topic} has several partitions`, 'pass --partition')
    const tree = await treeCovering(connection, { topic, partition, offset })
    const record = await readRecord(tree, offset)
    const { first, size, note } = tree.signed
    const index = offset - first
    const path = auditPath(index, size).map(async range => rootOf(await tree.frontier(range)))
    const proof = await Promise.all(path)
    if (!verifyInclusion(leafHash(entryOf(record)), index, proof, tree.signed))
      throw proofInvalid(`the record at offset ${offset} of ${tree.name} is not in the signed tree`)
    const extra = encodeRecord(record).toString('base64')
    const hashes = proof.map(hash => latin1Bytes(hash).toString('base64'))
    const receipt = [formatLine, `extra ${extra}`, `index ${index}`, ...hashes, '', note].join('\n')
    // A receipt is signed, so it is printed unchanged.
    await (o.format === 'json'
      ? writeJson({ topic, partition, offset, receipt })
      : writeText(receipt))
  })
}

/** @throws PROOF_INVALID, UsageError */
export function checkReceipt(
  file: string,
  o: GlobalOptions & { readonly key: string },
): Promise<void> {
  const keys = readKeys(o.key)
  const text = readTextFile(file)
  const end = text.indexOf('\n\n')
  const [format, extraLine = '', indexLine = '', ...hashes] = text
    .slice(0, Math.max(0, end))
    .split('\n')
  const record = decodeRecord(Buffer.from(extraLine.slice('extra '.length), 'base64'))
  const index = Number(/^index (0|[1-9]\d{0,14})$/.exec(indexLine)?.[1])
  const proof = hashes.map(parseHash)
  const isWellFormed =
    format === formatLine && extraLine.startsWith('extra ') && !proof.includes(undefined)
  if (!isWellFormed || record === undefined || Number.isNaN(index))
    throw proofInvalid(`${file} is not a receipt`, 'create one with `logloom proof create`')
  const signed = parseSignedTree(text.slice(end + 2), file)
  requireSigned(signed, keys)
  if (!verifyInclusion(leafHash(entryOf(record)), index, proof as Hash[], signed))
    throw proofInvalid(`the record in ${file} is not in the signed tree`)
  const { origin, topic, partition, first, size } = signed
  const { timestamp, key, value, headers } = record
  const offset = first + index
  const shown = { timestamp, key: jsonBytes(key), value: jsonBytes(value), ...jsonHeaders(headers) }
  return writeResult(
    o.format,
    { origin, size, topic, partition, offset, ...shown },
    `verified offset ${offset} of ${topic}[${partition}] in a tree of size ${size}\n${printableJson(shown)}\n`,
  )
}

/** Waits until a checkpoint covers the offset. @throws OFFSET_OUT_OF_RANGE, TIMEOUT */
async function treeCovering(
  connection: Connection,
  target: { readonly topic: string; readonly partition: number; readonly offset: number },
): Promise<RemoteTree> {
  const { topic, partition, offset } = target
  for (const deadline = performance.now() + waitMsMax; ; await sleep(pollMs)) {
    const tree = await RemoteTree.open(connection, target)
    const { first, size } = tree.signed
    if (offset < first + size) return tree
    const problem = `no checkpoint of ${tree.name} covers offset ${offset}`
    if (offset >= tree.end)
      throw new LogloomError(
        'OFFSET_OUT_OF_RANGE',
        `${problem}: the partition ends at ${tree.end}`,
        { end: tree.end },
        { hint: 'use the offset of a committed record' },
      )
    const current = await RemoteTree.open(connection, { topic, partition })
    if (current.signed.first !== first)
      throw new LogloomError('LOG_LOST', `${problem}: it was skipped when the origin was reset`)
    if (performance.now() > deadline)
      throw new LogloomError(
        'TIMEOUT',
        `${problem} yet: it is hashed up to ${first + size}`,
        {},
        { hint: 'retry later, and see `logloom health`' },
      )
  }
}

/** @throws OFFSET_TRIMMED, LOG_LOST, INVALID_REQUEST */
async function readRecord(tree: RemoteTree, offset: number): Promise<HashedRecord> {
  const [item] = await tree.read(offset)
  const subject = `the record at offset ${offset} of ${tree.name}`
  if (item !== undefined && 'gap' in item && !isAbortedGap(item.gap)) {
    if (item.gap !== 'trimmed') throw new LogloomError('LOG_LOST', `${subject} is unreadable`)
    const hint = 'a receipt contains its record, so create it before retention deletes the record'
    throw new LogloomError('OFFSET_TRIMMED', `${subject} was deleted`, {}, { hint })
  }
  const [record] = item === undefined ? [] : recordsIn(item, offset, offset + 1)
  if (record !== undefined) return record
  throw invalidRequest(`${subject} was aborted`, { hint: 'use the offset of a committed record' })
}

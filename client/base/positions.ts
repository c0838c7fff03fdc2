// Offsets, LSNs and resume tokens.
//
// A resume token holds the next offset of every partition that a reader covers, and then each topic's ID if it is
// known, in base 36: `lr1~orders:0=2s,1=a:1f;audit:0=7`.

import type { LogloomError } from '../../wire/index.ts'
import type {
  Lsn,
  Offset,
  PartitionOffset,
  TopicPartition,
} from '../../wire/responses/positions.ts'
import { invalidRequest } from './failures.ts'

export type { Lsn, Offset, PartitionOffset, TopicPartition }

export const partitionKey = ({ topic, partition }: TopicPartition): string =>
  `${topic}/${partition}`

/** One partition's entry in a resume token. `next` is the next offset to read. */
export interface Position extends TopicPartition {
  readonly next: number
  /** With it, a read fails if the topic has been deleted and recreated, which starts its offsets over. */
  readonly topicId?: number
}

const prefix = 'lr1~'

/** True if the string looks like a resume token. */
export function isResumeToken(text: string): boolean {
  return text.startsWith(prefix)
}

/** Encodes positions as a resume token for `read`'s `from` option. A topic's partitions must be adjacent. */
export function formatResumeToken(positions: Iterable<Position>): string {
  let token = prefix
  let topic: string | undefined
  let idSuffix = ''
  for (const position of positions) {
    if (position.topic === topic) token += ','
    else {
      if (topic !== undefined) token += `${idSuffix};`
      idSuffix = ''
      topic = position.topic
      token += `${topic}:`
    }
    token += `${position.partition.toString(36)}=${position.next.toString(36)}`
    if (position.topicId !== undefined) idSuffix = `:${position.topicId.toString(36)}`
  }
  return token + idSuffix
}

/** Decodes a resume token. @throws INVALID_REQUEST if it is malformed */
export function parseResumeToken(token: string): readonly Position[] {
  const positions: Position[] = []
  if (!isResumeToken(token)) throw badToken(token)
  const body = token.slice(prefix.length)
  if (body === '') return positions
  for (const group of body.split(';')) {
    const [topic, list, id, rest] = group.split(':')
    if (!topic || !list || rest !== undefined) throw badToken(token)
    const known = id === undefined ? {} : { topicId: parseNumber(id, token) }
    for (const pair of list.split(',')) {
      const [partition = '', next = '', extra] = pair.split('=')
      if (extra !== undefined) throw badToken(token)
      positions.push({
        topic,
        partition: parseNumber(partition, token),
        next: parseNumber(next, token),
        ...known,
      })
    }
  }
  return positions
}

function parseNumber(digits: string, token: string): number {
  const number = Number.parseInt(digits, 36)
  if (/^[0-9a-z]+$/.test(digits) && Number.isSafeInteger(number)) return number
  throw badToken(token)
}

function badToken(token: string): LogloomError {
  return invalidRequest(`not a resume token: ${JSON.stringify(token)}`)
}

// Offsets, LSNs and resume tokens.
//
// A resume token holds the next offset of every partition that a reader covers, in base 36. A last group has the known
// topic IDs by the index of their topic: `lr1~orders:0=2s,1=a;audit:0=7;~id:0=1f`. To SDKs before 0.10.0, that group is
// a topic which they do not read. Some of them wrote the ID after its topic instead: `lr1~orders:0=2s,1=a:1f`.
//
// A reader adds its timeline to the last group, under an index that no topic has, which older SDKs therefore ignore.

import { invalidRequest, type LogloomError } from '../../wire/errors.ts'
import type {
  Lsn,
  Offset,
  PartitionOffset,
  TopicPartition,
} from '../../wire/responses/positions.ts'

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
export const timelineKey = ',zzzz='
const idGroup = ';~id:'

/** True if the string looks like a resume token. */
export function isResumeToken(text: string): boolean {
  return text.startsWith(prefix)
}

/** Encodes positions as a resume token for `read`'s `from` option. A topic's partitions must be adjacent. */
export function formatResumeToken(positions: Iterable<Position>): string {
  let token = prefix
  let topic: string | undefined
  let index = -1
  const ids: string[] = []
  for (const position of positions) {
    if (position.topic === topic) token += ','
    else {
      if (++index > 0) token += ';'
      topic = position.topic
      token += `${topic}:`
    }
    token += formatPair(position.partition, position.next)
    if (position.topicId !== undefined) ids[index] ??= formatPair(index, position.topicId)
  }
  return ids.length === 0 ? token : token + idGroup + ids.filter(Boolean).join()
}

/** Decodes a resume token. @throws INVALID_REQUEST if it is malformed */
export function parseResumeToken(token: string): readonly Position[] {
  if (token === prefix) return []
  const [body, idList, extra] = token.slice(prefix.length).split(idGroup)
  if (!isResumeToken(token) || !body || extra !== undefined) throw badToken(token)
  const ids = new Map(idList === undefined ? [] : parsePairs(idList, token))
  return body.split(';').flatMap((group, index) => {
    const [topic, list, id, rest] = group.split(':')
    if (!topic || !list || rest !== undefined) throw badToken(token)
    const topicId = id === undefined ? ids.get(index) : parseNumber(id, token)
    const known = topicId === undefined ? {} : { topicId }
    return parsePairs(list, token).map(([partition, next]) => ({
      topic,
      partition,
      next,
      ...known,
    }))
  })
}

const formatPair = (key: number, value: number): string =>
  `${key.toString(36)}=${value.toString(36)}`

function parsePairs(list: string, token: string): [key: number, value: number][] {
  return list.split(',').map(pair => {
    const [key = '', value = '', extra] = pair.split('=')
    if (extra !== undefined) throw badToken(token)
    return [parseNumber(key, token), parseNumber(value, token)]
  })
}

function parseNumber(digits: string, token: string): number {
  const number = Number.parseInt(digits, 36)
  if (/^[0-9a-z]+$/.test(digits) && Number.isSafeInteger(number)) return number
  throw badToken(token)
}

function badToken(token: string): LogloomError {
  return invalidRequest(`not a resume token: ${JSON.stringify(token)}`)
}

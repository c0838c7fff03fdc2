// Parses a request to the CloudEvents endpoint (protocol.md 1.5): `/topics/NAME/events?partition=N&from=…` with the
// `cloudevents.json` subprotocol of the CloudEvents WebSocket binding. It checks neither the topic nor permissions.

import type { IncomingMessage } from 'node:http'
import { LogloomError } from '../../../wire/errors.ts'
import { checkTopicName } from '../../../wire/topic-name.ts'
import type { OffsetSpec } from '../../core/engine/read/reader.ts'
import { subprotocol } from '../../core/security/subprotocol.ts'
import { parseQuery, parseStart, parseUintParam } from '../query.ts'

export const eventSubprotocol = 'cloudevents.json'

export interface EventRequest {
  readonly topic: string
  /** Undefined for all partitions. */
  readonly partition: number | undefined
  readonly from: OffsetSpec
}

const path = /^\/topics\/([^/]*)\/events$/
const parameters = ['partition', 'from']
const quotedLengthMax = 60

export function isEventPath(url: string): boolean {
  return path.test(pathOf(url))
}

/** Parses an upgrade request; undefined if it is not for the endpoint. @throws INVALID_REQUEST, INVALID_TOPIC_NAME */
export function parseEventRequest({
  url = '/',
  headers,
}: IncomingMessage): EventRequest | undefined {
  const offered = (headers['sec-websocket-protocol'] ?? '').split(',').map(name => name.trim())
  const isOffered = offered.includes(eventSubprotocol)
  const found = path.exec(pathOf(url))
  if (found === null) {
    // If the client offers both subprotocols, the URL decides.
    if (isOffered && !offered.includes(subprotocol))
      throw invalid(
        `${eventSubprotocol} is available at /topics/NAME/events, not at ${pathOf(url).slice(0, quotedLengthMax)}`,
      )
    return undefined
  }
  if (!isOffered) throw invalid(`/topics/NAME/events requires the subprotocol ${eventSubprotocol}`)
  const [, topic = ''] = found
  checkTopicName(topic)
  const { partition, from = 'end' } = parseQuery(url.slice(pathOf(url).length), parameters)
  return { topic, partition: parseUintParam('partition', partition), from: parseStart(from) }
}

const pathOf = (url: string): string => url.split('?')[0] ?? ''

const invalid = (reason: string): LogloomError =>
  new LogloomError('INVALID_REQUEST', `CloudEvents: ${reason}`)

// Authorization rules (protocol.md 12.3). Each operation in operations.ts has one, which runs before its handler.
//
// The rules check names, not existence, so an unauthorized caller cannot distinguish an unknown topic from a forbidden
// one. The handler checks resources that the request does not name, such as a group's topics or the entries of a
// listing.

import { sourceTopicName } from '../../wire/topic-name.ts'
import type { Access } from '../core/security/authorizer.ts'
import type { AclOperation } from '../core/security/grant.ts'
import { literalPrefix } from '../core/security/literal-prefix.ts'
import { type AllowedKeys, requireRead, requireWrite } from '../core/security/record-key.ts'
import type {
  AcknowledgeRequest,
  AlterTopicRequest,
  CommitRequest,
  JoinGroupRequest,
  PublishRequest,
  ReadRequest,
  Requests,
  ResetOffsetsRequest,
} from './requests.ts'

/** @throws AUTHORIZATION_FAILED */
export type Rule<R> = (access: Access, request: R) => void

interface HasTopic {
  readonly topic: string
}

/** Requires only authentication: the operation concerns the connection itself, or public information. */
export const anyPrincipal: Rule<unknown> = () => {}

export const topic =
  (operation: AclOperation): Rule<HasTopic> =>
  (access, request) =>
    access.require('topic', request.topic, operation)

type FilteredTopic = Pick<ReadRequest, 'topic' | 'filter'>

/** For a handler that applies the request's filter. */
export const mayRead: Rule<FilteredTopic> = (access, request) =>
  requireRead(access, request.topic, request.filter)

/** An internal topic has the permissions of its source, and cannot be read with a filter. */
export const mayFetch: Rule<FilteredTopic> = (access, request) =>
  requireRead(access, sourceTopicName(request.topic), request.filter)

export const group =
  (operation: AclOperation): Rule<{ readonly group: string }> =>
  (access, request) =>
    access.require('group', request.group, operation)

/**
 * A group member needs read permission on its topics, or on everything that its pattern could match. This is checked
 * again when permissions change.
 */
export const mayJoin: Rule<Pick<JoinGroupRequest, 'group' | 'topics' | 'pattern'>> = (
  access,
  { group: name, topics = [], pattern },
) => {
  access.require('group', name, 'read')
  for (const each of topics) access.require('topic', each, 'read')
  if (pattern !== undefined) access.requireAll('topic', literalPrefix(pattern), 'read')
}

export const mayAlterTopic: Rule<AlterTopicRequest> = (access, request) => {
  const { topic: name, partitions, config = {}, unset = [] } = request
  if (partitions !== undefined) access.require('topic', name, 'alter')
  if (partitions === undefined || Object.keys(config).length + unset.length > 0)
    access.require('topic', name, 'alterConfigs')
}

export const mayCommit: Rule<CommitRequest> = (access, { group: name, offsets }) => {
  access.require('group', name, 'read')
  eachTopic(access, offsets, 'read')
}

export const mayAcknowledge: Rule<AcknowledgeRequest> = (access, { group: name, records }) => {
  access.require('group', name, 'read')
  eachTopic(access, records, 'read')
}

export const mayShareConsume: Rule<{
  readonly group: string
  readonly topics?: readonly string[] | undefined
  readonly awaited?: readonly string[] | undefined
}> = (access, { group: name, topics = [], awaited = [] }) => {
  access.require('group', name, 'read')
  for (const each of [...topics, ...awaited]) access.require('topic', each, 'read')
}

/** An entry of `topics` is a name or `{ topic, partitions }`. */
export const mayReset: Rule<ResetOffsetsRequest> = (access, { group: name, topics = [] }) => {
  access.require('group', name, 'alter')
  for (const each of topics)
    access.require('topic', typeof each === 'string' ? each : each.topic, 'read')
}

/** As Kafka's OffsetDelete. */
export const mayDeleteOffsets: Rule<Requests['deleteOffsets']> = (
  access,
  { group: name, topics },
) => {
  access.require('group', name, 'delete')
  for (const each of topics) access.require('topic', each, 'read')
}

/** The handler checks the keys in the batch. */
export const mayProduce: Rule<HasTopic> = (access, request) =>
  void requireWrite(access, request.topic)

/** The handler checks the keys in `batches`. */
export const mayPublish: Rule<PublishRequest> = (access, request) => {
  const { records = [], batches = [], expect = [], commit, ack } = request
  const allowed = new Map<string, AllowedKeys | undefined>()
  const keysFor = (name: string): AllowedKeys | undefined => {
    if (!allowed.has(name)) allowed.set(name, requireWrite(access, name))
    return allowed.get(name)
  }
  for (const record of records) keysFor(record.topic)?.require(record.key)
  for (const batch of batches) keysFor(batch.topic)
  // The outcome reveals where the partition ends.
  eachTopic(access, expect, 'describe')
  if (commit !== undefined) mayCommit(access, commit)
  if (ack !== undefined) mayAcknowledge(access, ack)
}

function eachTopic(access: Access, rows: readonly HasTopic[], operation: AclOperation): void {
  let last: string | undefined
  for (const { topic: name } of rows) {
    // Rows of the same topic are usually adjacent.
    if (name !== last) access.require('topic', name, operation)
    last = name
  }
}

// Reserves the memory for a response before its handler builds it.
//
// Most responses have a row for each element of the request. The APIs in `estimates` respond with a part of the state
// for each name instead, so a small request can ask for a huge response. Its repeated names are dropped.

import { mapSliced } from '../../wire/async/time-slice.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { Api, RequestOf } from '../../wire/kafka/codec/api.ts'
import { describeLogDirs } from '../../wire/kafka/messages/brokers.ts'
import { metadata as metadataApi } from '../../wire/kafka/messages/cluster.ts'
import { describeConfigs, listConfigResources } from '../../wire/kafka/messages/configs.ts'
import { consumerGroupDescribe } from '../../wire/kafka/messages/consumer-groups.ts'
import { describeGroups, listGroups } from '../../wire/kafka/messages/groups.ts'
import { offsetFetch } from '../../wire/kafka/messages/offsets.ts'
import {
  describeAcls,
  describeClientQuotas,
  describeUserScramCredentials,
} from '../../wire/kafka/messages/security.ts'
import {
  describeShareGroupOffsets,
  shareGroupDescribe,
} from '../../wire/kafka/messages/share-admin.ts'
import { describeTopicPartitions } from '../../wire/kafka/messages/topics.ts'
import {
  describeProducers,
  describeTransactions,
  listTransactions,
} from '../../wire/kafka/messages/transactions.ts'
import type { AdminContext } from '../service/context.ts'
import {
  aclRows,
  allGroupRows,
  allPartitionRows,
  allTopicRows,
  memberRows,
  offsetRows,
  partitionRows,
  quotaRows,
  rowBytes,
  scramRows,
  sumRows,
  textRows,
  unreservedRowsMax,
} from '../service/response-rows.ts'
import type { AnyApiHandler, RequestContext } from './api-handler.ts'
import { partitionsPerPageMax } from './apis/topic-partitions.ts'

/** Kafka responds to each repetition, so they are kept in a response of up to this many rows. */
const repeatedRowsMax = 1000
/** A response may have this many rows on any broker: twice the limit on partitions. */
const rowsMin = 400_000
/** The settings of one resource. Resources with equal settings share their objects, so this counts their bytes. */
const configRows = 10
const documentedConfigRows = 30
/** This many numbers in a list of partitions count as one row. */
const numbersPerRow = 16

type Estimate<Q> = (context: AdminContext, request: Q, ctx: RequestContext) => number

function estimate<A extends Api<unknown, never>>(api: A, rows: Estimate<RequestOf<A>>) {
  return [api.key, rows as Estimate<unknown>] as const
}

const groupRows: Estimate<{ readonly groupIds: readonly string[] }> = (context, { groupIds }) =>
  sumRows(groupIds, name => memberRows(context, name))

const estimates: ReadonlyMap<number, Estimate<unknown>> = new Map([
  estimate(metadataApi, (context, { topics }, { metadata, version }) =>
    topics === null || (version === 0 && topics.length === 0)
      ? allPartitionRows(context)
      : sumRows(topics, ({ name, topicId }) =>
          partitionRows(context, name ?? metadata.topicById(topicId)?.name ?? ''),
        ),
  ),
  estimate(describeTopicPartitions, (context, { topics }) => {
    const rows = sumRows(topics, ({ name }) => partitionRows(context, name))
    return topics.length + Math.min(partitionsPerPageMax, rows || allPartitionRows(context))
  }),
  estimate(
    describeLogDirs,
    context => allPartitionRows(context) * Math.max(1, context.logDirs().length),
  ),
  estimate(
    describeConfigs,
    (_, { includeDocumentation, resources }) =>
      resources.length * (includeDocumentation ? documentedConfigRows : configRows),
  ),
  estimate(listConfigResources, context => allTopicRows(context) + allGroupRows(context)),
  estimate(listGroups, allGroupRows),
  estimate(describeGroups, groupRows),
  estimate(consumerGroupDescribe, groupRows),
  estimate(shareGroupDescribe, (context, { groupIds }, { groups }) =>
    sumRows(groupIds, name => {
      const members = groups.shareMembers.group(name)?.members.size ?? 0
      return members + memberRows(context, name) * (1 + members / numbersPerRow)
    }),
  ),
  estimate(describeShareGroupOffsets, (context, { groups }) =>
    sumRows(groups, ({ groupId, topics }) =>
      topics === null ? memberRows(context, groupId) : requestedRows(topics),
    ),
  ),
  estimate(offsetFetch, (context, request) =>
    sumRows<Pick<typeof request, 'groupId' | 'topics'>>(
      request.groups.length > 0 ? request.groups : [request],
      ({ groupId, topics }) => {
        if (topics === null) return 1 + offsetRows(context, groupId)
        const offsets = context.broker.group(groupId)?.offsets
        return sumRows(topics, ({ name, partitions }) => {
          const committed = offsets?.get(context.broker.topicByName(name)?.id ?? -1)
          return 1 + sumRows(partitions, index => textRows(committed?.get(index)?.metadata ?? ''))
        })
      },
    ),
  ),
  estimate(listTransactions, ({ broker }) => sumRows(broker.transactions.all())),
  estimate(describeTransactions, ({ broker }, { transactionalIds }) => {
    let largest = 0
    for (const { places } of broker.transactions.open()) largest = Math.max(largest, places.size)
    return (
      transactionalIds.length +
      (Math.min(transactionalIds.length, repeatedRowsMax) * largest) / numbersPerRow
    )
  }),
  estimate(describeProducers, (_, { topics }) => requestedRows(topics)),
  estimate(describeAcls, aclRows),
  estimate(describeClientQuotas, quotaRows),
  estimate(
    describeUserScramCredentials,
    (context, { users }) => users?.length || scramRows(context),
  ),
])

function requestedRows(topics: readonly { readonly partitions: readonly unknown[] }[]): number {
  return sumRows(topics, ({ partitions }) => 1 + partitions.length)
}

/**
 * Resolves once the response may be built. Writes, commits and heartbeats never wait; fetches reserve on their own.
 * @returns the request, without repetitions if they would make the response large
 * @throws LIMIT_EXCEEDED, TIMEOUT, CONNECTION_CLOSED
 */
export async function reserveResponse<Q>(
  ctx: RequestContext<AdminContext>,
  { api, category }: AnyApiHandler,
  received: Q,
): Promise<Q> {
  const { call, caller, context, large } = ctx
  const countRows = estimates.get(api.key)
  const elementRows = category === undefined || category === 'admin' ? large.elements : 0
  let request = received
  let rows = countRows?.(context, request, ctx) ?? elementRows
  if (countRows !== undefined && (rows > repeatedRowsMax || api.key === metadataApi.key)) {
    request = (await dropRepetitions(request)) as Q
    if (request !== received) rows = countRows(context, request, ctx)
  }
  const { hardBytes } = context.load.budget
  const limit = Math.max(rowsMin, Math.floor((2 * hardBytes) / rowBytes))
  if (rows > limit) {
    const problem =
      `a ${api.name} response would have ${Math.ceil(rows)} rows, ` +
      `the limit is ${limit} (memoryBudgetBytes)`
    context.onProtocolViolation(caller.address, caller.name, problem)
    throw new LogloomError('LIMIT_EXCEEDED', problem, { limit }, { hint: 'send smaller requests' })
  }
  if (rows > unreservedRowsMax) await large.reserve(caller.output, call, Math.ceil(rows) * rowBytes)
  return request
}

/** Whether {@link reserveResponse} has anything to do. */
export function needsReservation({ api }: AnyApiHandler, { large }: RequestContext): boolean {
  return large.elements > 0 || estimates.has(api.key)
}

/** Removes the repeated elements of all lists. @returns the same value if there are none */
async function dropRepetitions(value: unknown): Promise<unknown> {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  if (!Array.isArray(value)) {
    let result = value as Readonly<Record<string, unknown>>
    for (const [key, field] of Object.entries(value) as [string, unknown][]) {
      if (!Array.isArray(field) || field.length === 0) continue
      const distinct = await dropRepetitions(field)
      if (distinct !== field) result = { ...result, [key]: distinct }
    }
    return result
  }
  const distinct = new Map<string, unknown>()
  await mapSliced(value, async each => {
    const item = await dropRepetitions(each)
    distinct.set(JSON.stringify(item), item)
  })
  const items = [...distinct.values()]
  return items.length === value.length && items.every((each, i) => each === value[i])
    ? value
    : items
}

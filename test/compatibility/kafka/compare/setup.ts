// Sets up the topics that both brokers need before the first case, and cleans up afterward.

import { apiVersions, metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { deleteGroups, listGroups } from '../../../../wire/kafka/messages/groups.ts'
import { deleteAcls, describeAcls } from '../../../../wire/kafka/messages/security.ts'
import { deleteTopics } from '../../../../wire/kafka/messages/topics.ts'
import type { AnyApi } from '../../../support/broker/kafka/codec/schemas.ts'
import { someTime } from '../../../support/kafka/batches.ts'
import { Side, type Topic } from '../../../support/kafka/side.ts'
import { coordinatorOf, makeTopic, noTopicId, write } from '../../../support/kafka/steps.ts'

export interface Setup {
  readonly full: Topic
  /** Has one partition for each run of a case. */
  readonly many: Topic
  /** First and last version of each API. */
  readonly versions: ReadonlyMap<number, readonly [first: number, last: number]>
}

/** Kafka rejects ApiVersions without a client software name. */
const client = { clientSoftwareName: 'compare', clientSoftwareVersion: '1' }

/** The cases write old timestamps. */
const forever = { 'retention.ms': '-1' }

const nowhere = { name: '', topicId: noTopicId }

/** A side that belongs to no case. */
function setupSide(address: string, own: string): Side {
  const api = apiVersions as unknown as AnyApi
  const found = { full: nowhere, fresh: { ...nowhere, index: 0 } }
  return new Side(address, { api, version: 3, own }, found)
}

export async function setUp(address: string, own: string, partitions: number): Promise<Setup> {
  const side = setupSide(address, own)
  const { apiKeys } = await side.prepare(apiVersions, client, 3)
  const [full, many] = [
    await makeTopic(side, 'full', 4, forever),
    await makeTopic(side, 'many', partitions, forever),
  ]
  for (const [i, count] of [3, 2, 5].entries())
    await write(side, { name: full.name, index: 0 }, { count, time: someTime + i * 1000 })
  // The first group and transactional id may have to wait for the broker's internal topics.
  await coordinatorOf(side, own)
  await coordinatorOf(side, own, 1)
  side.close()
  const versions = new Map(
    apiKeys.map(({ apiKey, maxVersion, minVersion }) => [
      apiKey,
      [minVersion, maxVersion] as const,
    ]),
  )
  return { full, many, versions }
}

const anyAcl = {
  resourceType: 1,
  resourceName: null,
  patternType: 1,
  host: null,
  operation: 1,
  permissionType: 1,
}

/** Deletes this run's topics, ACLs and empty groups. */
export async function tearDown(address: string, own: string): Promise<void> {
  const side = setupSide(address, own)
  const { topics } = await side.prepare(metadata, { topics: null }, 9)
  const names = topics.flatMap(({ name }) => (name?.startsWith(own) === true ? [name] : []))
  await side.prepare(deleteTopics, { names, timeoutMs: 10_000 }, 4)
  const { groups } = await side.prepare(listGroups, { states: ['Empty'], types: [] }, 4)
  const groupIds = groups.flatMap(({ groupId }) => (groupId.startsWith(own) ? [groupId] : []))
  await side.prepare(deleteGroups, { groupIds }, 2)
  const { resources } = await side.prepare(describeAcls, { ...anyAcl, principal: null }, 3)
  const principals = resources.flatMap(({ acls }) => acls.map(({ principal }) => principal))
  const filters = [...new Set(principals)]
    .filter(principal => principal.includes(own))
    .map(principal => ({ ...anyAcl, principal }))
  await side.prepare(deleteAcls, { filters }, 3)
  side.close()
}

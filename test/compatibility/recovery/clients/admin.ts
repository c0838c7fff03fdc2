// The SDK's administrative calls, and the other calls that manage jobs and streams.

import type { Admin, Client } from '../../../../client/index.ts'
import { collect } from '../oracle/checks.ts'
import { connectClient } from '../oracle/scenarios.ts'
import { type Step, sequenceClient } from '../oracle/sequence.ts'
import type { RecoveryClient } from '../types.ts'

const delayMs = 3_600_000

const mentions = (listing: unknown, name: string): boolean =>
  JSON.stringify(listing).includes(`${name}"`)

const adminSequences: Readonly<Record<string, Record<string, Step<Admin>>>> = {
  'admin-topics': {
    'Admin.createTopic': (admin, name) => admin.createTopic(name),
    'Admin.alterTopic': (admin, name) => admin.alterTopic(name, { 'retention.ms': '-1' }),
    'Admin.createPartitions': (admin, name) => admin.createPartitions(name, 2),
    'Admin.describeTopic': async (admin, name) =>
      (await admin.describeTopic(name)).partitions.length === 2,
    'Admin.deleteTopic': (admin, name) => admin.deleteTopic(name),
    'Admin.listTopics': async (admin, name) => !mentions(await admin.listTopics(), name),
  },
  'admin-tables': {
    'Admin.createTable': (admin, name) => admin.createTable(name),
    'Admin.listTables': async (admin, name) => mentions(await admin.listTables(), name),
    'Admin.searchRecords': (admin, name) => collect(admin.searchRecords(name, { text: 'a' })),
  },
  'admin-groups': {
    'Admin.createTopics': (admin, name) => admin.createTopics([name]),
    'Admin.resetOffsets': (admin, name) => admin.resetOffsets(name, { to: 'end', topics: [name] }),
    'Admin.fetchOffsets': async (admin, name) =>
      (await admin.fetchOffsets(name)).offsets.length === 1,
    'Admin.describeGroup': (admin, name) => admin.describeGroup(name),
    'Admin.describeFailures': (admin, name) => admin.describeFailures(name),
    'Admin.deleteOffsets': (admin, name) => admin.deleteOffsets(name, { topics: [name] }),
    'Admin.deleteGroup': (admin, name) => admin.deleteGroup(name),
    'Admin.listGroups': async (admin, name) => !mentions(await admin.listGroups(), name),
  },
  'admin-acls': {
    'Admin.createAcls': (admin, name) =>
      admin.createAcls([{ principal: 'User:ann', resource: 'topic', name, operation: 'read' }]),
    'Admin.listAcls': async (admin, name) =>
      (await admin.listAcls({ filter: { name } })).length === 1,
    'Admin.deleteAcls': (admin, name) => admin.deleteAcls({ name }),
  },
  'admin-quotas': {
    'Admin.setQuota': (admin, name) => admin.setQuota(`User:${name}`, { topics: 1 }),
    'Admin.listQuotas': async (admin, name) => mentions(await admin.listQuotas(), name),
    'Admin.setClientQuota': (admin, clientId) =>
      admin.setClientQuota({ clientId }, { producerByteRate: 1e6 }),
    'Admin.listClientQuotas': async (admin, name) => mentions(await admin.listClientQuotas(), name),
  },
  'admin-tokens': {
    'Admin.createToken': (admin, name) => admin.createToken({ principal: `User:${name}` }),
    'Admin.listTokens.revokeToken': async (admin, name) => {
      const [token, ...others] = (await admin.listTokens()).filter(each => mentions(each, name))
      return token !== undefined && others.length === 0 && admin.revokeToken(token.tokenId)
    },
  },
  'admin-status': {
    'Admin.ping.health.describeBroker.describeLog.describeLoad.adviseLog': admin =>
      Promise.all([
        admin.ping(),
        admin.health(),
        admin.describeBroker(),
        admin.describeLog(),
        admin.describeLoad(),
        admin.adviseLog(),
      ]),
    'Admin.describeHistory.listRestores': admin =>
      Promise.all([admin.describeHistory({ limit: 1 }), admin.listRestores()]),
    'Admin.listConnections.listTransactions.listScramCredentials': admin =>
      Promise.all([
        admin.listConnections({ limit: 1 }),
        admin.listTransactions(),
        admin.listScramCredentials(),
      ]),
  },
}

const clientSequences: Readonly<Record<string, Record<string, Step<Client>>>> = {
  'manage-jobs': {
    'Jobs.add': (client, id) => client.jobs(id).add(1, { id, delayMs }),
    'Jobs.get': async (client, id) => (await client.jobs(id).get(id))?.state === 'scheduled',
    'Jobs.list': async (client, name) =>
      (await collect(client.jobs(name).list('scheduled'))).length === 1,
    'Admin.listJobs': async (client, name) =>
      (await client.admin().listJobs(name, { state: 'scheduled' })).jobs.length === 1,
    'Jobs.cancel': (client, id) => client.jobs(id).cancel(id),
    'Jobs.removeFinished': (client, name) => client.jobs(name).removeFinished('all'),
    'Jobs.retry.discard': (client, name) =>
      Promise.all([client.jobs(name).retry('all'), client.jobs(name).discard('all')]),
  },
  'manage-job-queues': {
    'Jobs.add': (client, name) => client.jobs(name).add(1, { delayMs }),
    'Jobs.pause': (client, name) => client.jobs(name).pause(),
    'Jobs.runNow': async (client, id) =>
      (await client.jobs(id).add(1, { id, delayMs })) && client.jobs(id).runNow(id),
    'Jobs.limit': (client, name) => client.jobs(name).limit({ concurrency: 1 }),
    'Admin.listJobQueues': async (client, name) =>
      mentions(await client.admin().listJobQueues(), name),
    'Jobs.resume': (client, name) => client.jobs(name).resume(),
    'Jobs.clear': (client, name) => client.jobs(name).clear(),
    'Jobs.counts': async (client, name) => {
      const { paused, scheduled, waiting } = await client.jobs(name).counts()
      return !paused && scheduled + waiting === 0
    },
  },
  'replay-letters': {
    'Admin.createTopics': (client, name) =>
      client.admin().createTopics([name, `${name}.dlq`], { partitions: 1 }),
    'Admin.resetOffsets': (client, name) =>
      client.admin().resetOffsets(name, { to: 'end', topics: [name] }),
    'Producer.send': (client, name) => {
      const origin = Object.entries({ topic: name, partition: '0', offset: '0', group: name })
      const headers = origin.map(([field, value]) => [`__dlq.errors.${field}`, value] as const)
      return client.producer().send(`${name}.dlq`, { value: 'letter', headers })
    },
    'Admin.listDeadLetters': async (client, name) =>
      (await collect(client.admin().listDeadLetters(`${name}.dlq`))).length === 1,
    'Admin.replayDeadLetters': (client, name) => client.admin().replayDeadLetters(`${name}.dlq`),
    // The letter is queued once, also if its replay was retried.
    'dead-letters': async (client, name) =>
      (await client.admin().describeGroup(name)).partitions[0]?.replaying === 1,
  },
  'list-rows': {
    'Admin.createTable': (client, name) => client.admin().createTable(name),
    'Table.put': (client, name) => client.table(name).put('key', 'value'),
    'Table.list': async (client, name) => (await collect(client.table(name).list())).length === 1,
  },
  'manage-streams': {
    'Stream.create': (client, name) => client.stream(name).create(),
    'Stream.fail': (client, name) => client.stream(name).fail('a reason'),
    'Stream.close': (client, name) => client.stream(name).close(),
    'Stream.describe': async (client, name) =>
      (await client.stream(name).describe())?.state === 'failed',
    'Stream.delete': (client, name) => client.stream(name).delete(),
    'Admin.listStreams': async (client, name) =>
      (await collect(client.admin().listStreams(name))).length === 0,
  },
}

export const adminClients: readonly RecoveryClient[] = [
  ...Object.entries(adminSequences).map(([name, steps]) =>
    sequenceClient({
      name,
      kind: 'SDK',
      steps,
      connect: async context => (await connectClient(context)).admin(),
    }),
  ),
  ...Object.entries(clientSequences).map(([name, steps]) =>
    sequenceClient({ name, kind: 'SDK', steps, connect: connectClient }),
  ),
]

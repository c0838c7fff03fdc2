// The largest requests of the jobs application, for commands.ts.

import { encodeBatch } from '../../../wire/index.ts'
import { jobIdHeader, jobLimits } from '../../../wire/jobs.ts'
import type { Frame } from '../../support/broker/gateway/raw-client.ts'
import type { Case } from './commands.ts'
import type { World } from './world.ts'

const { jobActionsMax, jobIdBytesMax, jobIdsPerRequestMax } = jobLimits
const value = Buffer.from('1')
const later = { type: 'add', value, delayMs: 86_400_000 }
const idOf = (i: number): string => `${i}`.padEnd(jobIdBytesMax, 'x')

const call = async (world: World, op: string, fields: Frame): Promise<Frame> =>
  (await world.client()).call(op, fields)

const actions = (topic: string, action: Frame, first = 0): Frame => ({
  jobs: Array.from({ length: jobActionsMax }, (_, i) => ({
    topic,
    id: idOf(first + i),
    ...action,
  })),
})

/** A new queue, with more of these jobs than one page lists. */
async function queue(world: World, action?: Frame): Promise<string> {
  const topic = world.name('jobs')
  await call(world, 'openJobs', { topic, worker: true })
  if (action !== undefined)
    for (let first = 0; first < 500; first += jobActionsMax)
      await call(world, 'commitJobs', actions(topic, action, first))
  return topic
}

/** A new queue with more failed jobs than one request handles. */
async function failedQueue(world: World): Promise<string> {
  const topic = await queue(world, later)
  const letters = world
    .numbers(2000)
    .map(i => ({ value, headers: [[jobIdHeader, idOf(i)] as const] }))
  const batch = encodeBatch(letters, { now: 1 })
  await call(world, 'produce', { topic: `${topic}.failed`, partition: 0, batch })
  return topic
}

const commit = (what: string, action: Frame, before?: Frame): Case => ({
  what,
  fields: async world => actions(await queue(world, before), action),
})

const list = (state: string, prepare: (world: World) => Promise<string>): Case => ({
  what: state,
  fields: async world => ({ topic: await prepare(world), state, limit: 500 }),
})

const resolveAll: readonly Case[] = [
  { fields: async world => ({ topic: await failedQueue(world), all: true }) },
]

/** The second request of a removal, which does the work. */
const removal = (op: string, what: string, prepare: (world: World) => Promise<string>): Case => ({
  what,
  async fields(world) {
    const fields = { topic: await prepare(world), all: true }
    return { ...fields, cursor: (await call(world, op, fields))['cursor'] }
  },
})

async function cancelledQueue(world: World): Promise<string> {
  const topic = await queue(world, later)
  for (let first = 0; first < 500; first += jobActionsMax) {
    await call(world, 'commitJobs', actions(topic, { type: 'cancel' }, first))
  }
  return topic
}

export const jobCommands: Readonly<Record<string, readonly Case[]>> = {
  openJobs: [{ fields: world => ({ topic: world.name('jobs'), worker: true }) }],
  commitJobs: [
    commit('jobs with an id', { type: 'add', value }),
    commit('scheduled jobs', later),
    commit('jobs that are due at once', { ...later, delayMs: 30 }),
    commit('repeating jobs', { type: 'repeat', value, cron: '0 9 1 1 *', timeZone: 'Asia/Tokyo' }),
    commit('replacements', { type: 'replace', value }, { type: 'add', value }),
    commit('runs', { type: 'runNow' }, { type: 'repeat', value, everyMs: 86_400_000 }),
    commit('cancellations', { type: 'cancel' }, { type: 'add', value }),
    {
      what: 'a cron expression that matches no date',
      fields: async world =>
        actions(await queue(world), {
          type: 'repeat',
          value,
          cron: '0 0 30 2 *',
          timeZone: 'Europe/Berlin',
        }),
      refused: 'INVALID_REQUEST',
    },
  ],
  getJobs: [
    {
      fields: async world => ({
        topic: await queue(world, later),
        ids: world.numbers(jobIdsPerRequestMax).map(idOf),
      }),
    },
  ],
  describeJobs: [
    { fields: () => ({}) },
    { what: 'many partitions', fields: () => ({ topic: 'wide' }) },
  ],
  listJobs: [
    list('scheduled', world => queue(world, later)),
    list('waiting', world => queue(world, { type: 'add', value })),
    list('running', async () => 'wide'),
    list('failed', failedQueue),
  ],
  retryJobs: resolveAll,
  discardJobs: resolveAll,
  clearJobs: [
    removal('clearJobs', 'scheduled jobs', world => queue(world, later)),
    removal('clearJobs', 'waiting jobs', world => queue(world, { type: 'add', value })),
  ],
  removeFinishedJobs: [removal('removeFinishedJobs', 'cancelled jobs', cancelledQueue)],
}

// Implements `logloom job queues`, `list` and `describe`.
//
// Guarantees: a listing of any length takes bounded memory, and a slow stdout causes backpressure.

import type { Client, JobEntry, JobStatus, ListedState } from '../../../client/index.ts'
import { listedStates } from '../../../wire/jobs.ts'
import { formatLimit } from '../../../wire/text/job-limit.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { printStderr, writeResult, writeText } from '../base/output.ts'
import { type Cell, formatTable } from '../base/table.ts'
import { formatJob, type JobDetails, jobCells, jobHeader, jobJson } from './job-format.ts'
import { type OneJob, selectOne, unknownJob, withQueue } from './selection.ts'

interface OutputOptions extends GlobalOptions {
  readonly jsonValues?: boolean
}

export interface ListOptions extends OutputOptions {
  readonly state: ListedState
  readonly limit: number
}

export interface DescribeOptions extends OutputOptions {
  readonly offset?: number
}

/** Columns are aligned within this many rows, after which the header is repeated. */
const tableRowsMax = 10_000

export function listQueues(o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const queues = await client.admin().listJobQueues()
    const header = ['TOPIC', ...listedStates.map(state => state.toUpperCase()), 'PAUSED']
    const hasLimits = queues.some(({ limit }) => limit !== undefined)
    if (hasLimits) header.push('LIMIT')
    const rows = queues.map(queue => [
      queue.topic,
      ...listedStates.map(state => queue[state]),
      queue.paused ? 'yes' : 'no',
      ...(hasLimits ? [queue.limit ? formatLimit(queue.limit) : '-'] : []),
    ])
    await writeResult(o.format, { queues }, formatTable(header, rows))
  })
}

export function listJobs(topic: string, o: ListOptions): Promise<void> {
  const { state, limit } = o
  const isEmbedded = embedsValues(o)
  return withQueue(o.url, topic, async (client, queue) => {
    const rows: (readonly Cell[])[] = []
    const flush = (): Promise<void> => writeText(formatTable(jobHeader(state), rows.splice(0)))
    for await (const jobs of pages(client, topic, state, limit)) {
      if (o.format === 'json')
        await writeText(jobs.map(job => jobJson({ topic, state, ...job }, isEmbedded)).join(''))
      else {
        if (rows.length >= tableRowsMax) await flush()
        rows.push(...jobs.map(job => jobCells(state, job)))
      }
    }
    if (o.format === 'json') return
    await flush()
    if (queue[state] > limit)
      printStderr(`${limit} of ${queue[state]} jobs; raise --limit to see more\n`)
  })
}

/** @throws UNKNOWN_JOB */
export function describeJob(
  topic: string,
  id: string | undefined,
  o: DescribeOptions,
): Promise<void> {
  const selected = selectOne(id, o.offset, 'job describe: specify either an id or --offset')
  const isEmbedded = embedsValues(o)
  return withQueue(o.url, topic, async client => {
    const job = await findJob(client, topic, selected)
    if (job === undefined) throw unknownJob(topic, selected)
    await writeText(o.format === 'json' ? jobJson(job, isEmbedded) : formatJob(job))
  })
}

/** Combines a job's row, which has its progress and result, with its list entry, which has its value and stack. */
async function findJob(
  client: Client,
  topic: string,
  selected: OneJob,
): Promise<JobDetails | undefined> {
  if ('offset' in selected) {
    const entry = await findEntry(client, topic, 'failed', selected)
    if (entry === undefined) return undefined
    const status = entry.id ? await client.jobs(topic).get(entry.id) : undefined
    // The record of another producer may have the id of an unrelated job.
    const own = status?.state === 'failed' ? statusFields(status) : {}
    return { topic, ...own, state: 'failed', ...entry }
  }
  const { id } = selected
  const status = await client.jobs(topic).get(id)
  if (status === undefined) return undefined
  const state = listedStates.find(each => each === status.state)
  let entry = state && (await findEntry(client, topic, state, selected))
  // A prefetched job is listed as running before it has started.
  if (state === 'waiting') entry ??= await findEntry(client, topic, 'running', selected)
  return { topic, id, ...statusFields(status), ...entry }
}

function statusFields({ error, dueAt, ...rest }: JobStatus): Omit<JobDetails, 'topic'> {
  return {
    ...rest,
    ...(dueAt !== undefined && { time: dueAt }),
    ...(error !== undefined && { error: { message: error } }),
  }
}

async function findEntry(
  client: Client,
  topic: string,
  state: ListedState,
  selected: OneJob,
): Promise<JobEntry | undefined> {
  const { jobs } = await client.admin().listJobs(topic, { state, limit: 1, ...selected })
  return jobs.find(({ id, offset }) =>
    'id' in selected ? id === selected.id : offset === selected.offset,
  )
}

async function* pages(
  client: Client,
  topic: string,
  state: ListedState,
  jobsMax: number,
): AsyncGenerator<readonly JobEntry[], void, void> {
  let cursor: string | undefined
  let limit = jobsMax
  do {
    const page = await client.admin().listJobs(topic, { state, cursor, limit })
    yield page.jobs
    limit -= page.jobs.length
    cursor = page.cursor
  } while (cursor !== undefined && limit > 0)
}

function embedsValues({ format, jsonValues = false }: OutputOptions): boolean {
  if (jsonValues && format !== 'json') throw new UsageError('--json-values requires --format json')
  return jsonValues
}

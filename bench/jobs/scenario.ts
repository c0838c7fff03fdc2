// Publishes the figures of worker-costs.ts. The `everyday` scenario has the throughput of jobs.

import { startBroker } from '../brokers.ts'
import { type Goal, goalsText } from '../report/goals.ts'
import { blocks, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import {
  type CostParams,
  killedWorker,
  measureCosts,
  slowWorker,
  type WorkerCosts,
} from './worker-costs.ts'

export const jobCosts = scenario<CostParams, WorkerCosts>({
  name: 'jobs-costs',
  group: 'jobs',
  title: 'What a worker costs',
  params: {
    tiny: { jobs: 200, seconds: 1 },
    short: { jobs: 2000, seconds: 5 },
    full: { jobs: 8000, seconds: 5 },
  },
  seconds: p => 10 + 2 * p.seconds + p.jobs / 300,
  run: async (p, context) =>
    measureCosts(context, (await startBroker(context, { gauges: false })).url, p),
  section,
  printout: costs => goalsText(listCosts(costs)),
})

function listCosts({
  entriesPerJob,
  bytesPerJob,
  survivorRatio,
}: WorkerCosts): readonly (Goal & { readonly value: number })[] {
  return [
    { label: 'log entries per job, 1 empty handler', value: entriesPerJob, max: 0.1 },
    {
      label: `bytes sent to the worker per job, ${slowWorker.concurrency} handlers of ${slowWorker.handlerMs} ms`,
      value: bytesPerJob,
      max: 1000,
    },
    {
      label: "a survivor's jobs/s after a kill, relative to before",
      value: survivorRatio,
      min: 0.8,
    },
  ]
}

function section(costs: WorkerCosts, p: CostParams): Section {
  return {
    body: blocks(
      `These figures are from one run, in which each job has an id and about 200 B of JSON. The bytes include all
      responses and their WebSocket framing. For the last one, two workers have ${killedWorker.concurrency} handlers of
      ${killedWorker.handlerMs} ms and locks of ${killedWorker.lockMs} ms. One gets SIGKILL, and the other is measured
      until ${p.seconds} s after the locks have expired. [Everyday operations](everyday.md) compares the throughput of
      jobs with BullMQ's.`,
      table(
        ['figure', 'value'],
        listCosts(costs).map(({ label, value }) => [label, number(value)]),
      ),
    ),
  }
}

// Generated aggregations against the model, with real processes: a worker is killed, a second one joins, one is paused
// until it has lost its partitions, and the broker is killed.

import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { type LaunchedProcess, startProgram } from '../../harness/processes.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'
import { testSeed } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'
import {
  committed,
  createTopics,
  expectModel,
  generateEvents,
  generatePlan,
  send,
  windowTypes,
} from './model.ts'

const script = fileURLToPath(new URL('worker.ts', import.meta.url))
const recordsPerFault = 5000

const cases = [
  ...windowTypes.map(type => ({ type, isShared: false })),
  { type: windowTypes[testSeed % 3] as (typeof windowTypes)[number], isShared: true },
].map((each, i) => ({ ...each, seed: 1000 * testSeed + i }))

it.each(cases)(
  '$type windows equal the model through crashes: seed $seed, shared $isShared',
  async ({ seed, type, isShared }) => {
    const random = new FuzzRandom(seed)
    const plan = generatePlan(random, type, isShared)
    const events = generateEvents(random, plan, 6 * recordsPerFault)
    const options = { data: temporaryDirectory(), port: await freePort() }
    let broker = await startBrokerProcess(options)
    const client = await connect(broker.url)
    const workers: LaunchedProcess[] = []
    onTestFinished(async () => {
      await Promise.all([client.close(), ...workers.map(worker => worker.stop('SIGKILL'))])
      await broker.stop()
    })
    const start = (): number =>
      workers.push(startProgram(process.execPath, [script, broker.url, JSON.stringify(plan)]))
    let sent = 0
    /** Returns while the workers are in the middle of the new records. */
    const feed = async (count = recordsPerFault): Promise<void> => {
      const from = sent
      sent = Math.min(events.length, sent + count)
      const sending = send(client, plan, events.slice(from, sent))
      await until(async () => (await committed(client)) > from)
      await sending
    }
    await createTopics(client, plan)

    start()
    await feed()
    await workers.pop()?.stop('SIGKILL')
    start()
    await feed()
    start()
    // Only one worker joins the group of a shared state.
    if (!isShared)
      await until(async () => (await client.admin().describeGroup('g')).members.length === 2)
    await feed()
    const zombie = workers[0] as LaunchedProcess
    zombie.child.kill('SIGSTOP')
    await feed()
    // The member is removed once its connection has timed out, or at once if the broker restarts.
    await broker.kill('SIGKILL')
    broker = await startBrokerProcess(options)
    await until(async () => (await committed(client)) === sent)
    zombie.child.kill('SIGCONT')
    await feed()
    await broker.kill('SIGKILL')
    broker = await startBrokerProcess(options)
    await feed(events.length)

    await expectModel(client, plan, events)
    const exited = workers.filter(({ child }) => child.exitCode !== null)
    expect(exited.map(worker => worker.stderr())).toEqual([])
  },
)

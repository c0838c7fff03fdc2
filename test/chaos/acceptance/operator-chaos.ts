// The operator of test/support/operator/ on real processes under SDK load (needs root, to mount small disks). It first
// replaces all three nodes with new ones and wipes the old disks, which no client may notice. Then it does random
// tasks. Usage: node operator-chaos.js [--tasks 8] [--seed 1]

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { freePorts } from '../../harness/free-port.ts'
import { check, checkEqual } from '../../simulation/service/checks.ts'
import { Rng } from '../../simulation/world.ts'
import { Operator, type Task, tasks } from '../../support/operator/operator.ts'
import { ProcessDeployment } from '../../support/operator/process-deployment.ts'
import { ProcessLoad } from '../../support/operator/process-load.ts'
import { withDirectory } from '../../support/temp-directory.ts'

const { values } = parseArgs({ options: { seed: { type: 'string' }, tasks: { type: 'string' } } })
const rng = new Rng(Number(values.seed ?? 1))
// chaos.ts cuts the links between processes.
const shuffled = tasks
  .filter(task => task !== 'isolate' && task !== 'changeClocks')
  .sort(() => rng.next() - 0.5)
const count = Number(values.tasks ?? shuffled.length)

async function run(deployment: ProcessDeployment): Promise<object> {
  const operator = new Operator(deployment, 3)
  await operator.startCluster()
  const load = await ProcessLoad.start(operator.nodes.map(deployment.urlOf))
  deployment.load = load
  for (const node of await operator.makeRoom(3))
    check(await operator.remove(node, 'remove'), `${node} could not be removed`)
  await operator.untilHealthy()
  checkEqual('the errors during the move to new machines', load.errors, {})
  const newMachines = { acked: load.count, longestGapMs: load.longestGapMs }
  for (let i = 0; i < count; i++) await operator.run(shuffled[i % shuffled.length] as Task)
  await operator.untilHealthy()
  await load.verify(operator.nodes.map(deployment.urlOf))
  const { STORAGE_FULL: rejected = 0, ...errors } = load.errors
  checkEqual('the errors', errors, {})
  await load.close()
  return { newMachines, acked: load.count, rejected, events: deployment.events }
}

await withDirectory(async directory => {
  await writeFile(join(directory, 'secret'), 'a secret that the tests share\n', { mode: 0o600 })
  const deployment = new ProcessDeployment(directory, await freePorts(6 * (2 + count)), rng)
  try {
    console.log(JSON.stringify(await run(deployment), undefined, 1))
  } catch (error) {
    for (const [node, { log }] of deployment.machines) console.error(`== ${node}\n${log}`)
    throw error
  } finally {
    await deployment.close()
  }
})

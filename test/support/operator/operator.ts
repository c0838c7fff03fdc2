// An operator who does routine work at random, and trusts exit codes and health and nothing else: a machine is wiped as
// soon as its removal has succeeded, or, for a new disk, as soon as health is `ok`. Health must return to `ok` by
// itself.

import { StalledError } from '../../simulation/world.ts'
import type { Deployment } from './deployment.ts'

export const tasks = [
  'restart',
  'replaceDisk',
  'decommission',
  'removeAtOnce',
  'removeDead',
  'fillDisk',
  'fillLog',
  'changeLog',
  'isolate',
  'changeClocks',
] as const
export type Task = (typeof tasks)[number]

const nodesMin = 3
const nodesMax = 6
const pollMs = 200
const recoveryMsMax = 120_000

export class Operator {
  nodes: readonly string[]
  private readonly deployment: Deployment
  private serial: number

  constructor(deployment: Deployment, size: number) {
    this.deployment = deployment
    this.nodes = Array.from({ length: size }, (_, i) => `n${i + 1}`)
    this.serial = size
  }

  async startCluster(): Promise<void> {
    for (const node of this.nodes) this.deployment.start(node, this.nodes)
    await this.untilHealthy()
  }

  async run(task: Task): Promise<void> {
    this.deployment.count(`task: ${task}`)
    await this[task]()
    await this.deployment.checkDisks(this.nodes)
  }

  async untilHealthy(): Promise<void> {
    const { deployment } = this
    let problems: readonly string[] = []
    const isOk = async (): Promise<boolean> => {
      for (const node of this.nodes) {
        problems = await deployment.problems(node)
        if (problems.length > 0) return false
      }
      return true
    }
    await this.until(isOk, () => `health is not ok: ${problems.join(' | ')}`)
    await deployment.checkDisks(this.nodes)
  }

  /** Adds nodes until `count` can be removed, and returns the ones to remove, the oldest or random ones. */
  async makeRoom(count: number): Promise<readonly string[]> {
    const { commands, rng } = this.deployment
    const first = rng.chance(0.5) ? 0 : rng.int(this.nodes.length - count + 1)
    const chosen = this.nodes.slice(first, first + count)
    while (this.nodes.length < Math.min(nodesMax, nodesMin + count)) {
      const node = `n${++this.serial}`
      await this.succeed(`cluster add ${node}`, () => commands.add(this.pick(), node))
      this.nodes = [...this.nodes, node]
      this.deployment.start(node, this.nodes)
      await this.untilHealthy()
    }
    return chosen
  }

  /** Wipes the machine if the command succeeds. Otherwise the node stays, unless it turns out to be removed. */
  async remove(node: string, how: 'remove' | 'removeAtOnce', via = this.pick()): Promise<boolean> {
    const { deployment } = this
    const { commands } = deployment
    let isRemoved = await commands[how](via, node)
    deployment.count(`${how} ${isRemoved ? 'succeeded' : 'failed'}`)
    await this.succeed(`cluster remove ${node} --cancel`, async () => {
      if (isRemoved || (await commands.cancel(this.pick(node), node))) return true
      isRemoved = (await commands.isMember(this.pick(node), node)) === false
      return isRemoved
    })
    if (!isRemoved) return false
    this.nodes = this.nodes.filter(each => each !== node)
    await deployment.stop(node, 'SIGKILL')
    await deployment.wipe(node)
    await deployment.checkDisks(this.nodes)
    return true
  }

  /** The log changes while the node is down, so that it misses the end of a segment. */
  private async restart(downMsMax = 14_000): Promise<void> {
    const { deployment } = this
    const { rng } = deployment
    const node = this.pick()
    await deployment.stop(node, rng.pick(['SIGTERM', 'SIGKILL']))
    await this.pause(1500)
    if (rng.chance(0.6)) await this.changeLog(node)
    await deployment.clock.sleep(rng.chance(0.5) ? downMsMax : 0)
    if (this.nodes.includes(node)) deployment.start(node, this.nodes)
    if (downMsMax > 0 && rng.chance(0.7)) await this.untilHealthy()
  }

  private async replaceDisk(): Promise<void> {
    const { deployment } = this
    for (let count = 1 + deployment.rng.int(3); count > 0 && this.isReplicated; count--) {
      await this.untilHealthy()
      const node = this.pick()
      await deployment.stop(node, 'SIGKILL')
      await deployment.wipe(node)
      deployment.count('disk replaced')
      await this.pause(500)
      deployment.start(node, this.nodes)
    }
    await this.untilHealthy()
  }

  /** One node after the other, while a colleague restarts a node, changes the log or cancels. */
  private async decommission(): Promise<void> {
    const { commands, rng } = this.deployment
    for (const node of await this.makeRoom(rng.pick([1, 1, 3]))) {
      const interfere = rng.pick<() => Promise<unknown>>([
        async () => {},
        () => this.restart(0),
        () => this.changeLog(),
        () => commands.cancel(this.pick(), node),
      ])
      await Promise.all([this.remove(node, 'remove'), this.pause(2500).then(interfere)])
    }
  }

  private async removeAtOnce(): Promise<void> {
    const { rng } = this.deployment
    const chosen = await this.makeRoom(rng.pick([1, 2, 3]))
    const remove = (node: string): Promise<boolean> =>
      this.remove(node, 'removeAtOnce', this.pick(...chosen))
    if (rng.chance(0.5)) await Promise.all(chosen.map(remove))
    else for (const node of chosen) await remove(node)
  }

  private async removeDead(): Promise<void> {
    const [node] = (await this.makeRoom(1)) as [string]
    await this.untilHealthy()
    await this.deployment.stop(node, 'SIGKILL')
    await this.deployment.clock.sleep(pollMs)
    await this.pause(3000)
    if (!(await this.remove(node, 'remove', this.pick(node))))
      this.deployment.start(node, this.nodes)
  }

  private async fillDisk(): Promise<void> {
    const free = await this.deployment.fillDisk(this.pick())
    await this.pause(3000)
    if (this.deployment.rng.chance(0.5)) await this.changeLog()
    await this.pause(12_000)
    await this.deployment.checkDisks(this.nodes)
    await free()
  }

  private async fillLog(): Promise<void> {
    const { commands, rng } = this.deployment
    const topic = `filler-${rng.hex(3)}`
    await this.untilHealthy()
    await this.succeed(`produce ${topic}`, () => commands.fillLog(this.pick(), topic))
    if (rng.chance(0.5)) await this.restart(0)
    await this.succeed(`topic delete ${topic}`, () => commands.deleteTopic(this.pick(), topic))
    await this.untilHealthy()
  }

  private async changeLog(...down: readonly string[]): Promise<void> {
    const { commands, rng, specs } = this.deployment
    const command = rng.pick(['switchLog', 'switchLog', 'moveLog', 'trimLog'] as const)
    const isOk = await commands[command](this.pick(...down), rng.pick(specs))
    this.deployment.count(`${command} ${isOk ? 'succeeded' : 'failed'}`)
  }

  private async isolate(): Promise<void> {
    await this.untilHealthy()
    if (this.isReplicated) await this.deployment.isolate?.(this.pick())
  }

  private async changeClocks(): Promise<void> {
    await this.untilHealthy()
    await this.deployment.changeClocks?.()
  }

  /** With a single replica, the operator knows that no node may fail. */
  get isReplicated(): boolean {
    return !this.deployment.specs.some(spec => spec.includes('replicas=1'))
  }

  private pick(...except: readonly string[]): string {
    return this.deployment.rng.pick(this.nodes.filter(node => !except.includes(node)))
  }

  private pause(msMax: number): Promise<void> {
    return this.deployment.clock.sleep(this.deployment.rng.next() * msMax)
  }

  private succeed(name: string, command: () => Promise<boolean>): Promise<void> {
    return this.until(command, () => `${name} keeps failing`)
  }

  private async until(holds: () => Promise<boolean>, describe: () => string): Promise<void> {
    const { clock } = this.deployment
    const deadline = clock.now() + recoveryMsMax
    while (!(await holds())) {
      if (clock.now() > deadline) throw new StalledError(`after ${recoveryMsMax} ms, ${describe()}`)
      await clock.sleep(pollMs)
    }
  }
}

// Runs the steps of the cases on one broker, and checks the broker and the well-behaved clients after each. A broker
// that has failed is replaced, so that the next steps are judged on their own.

import { setTimeout as sleep } from 'node:timers/promises'
import { Bystander } from './bystander.ts'
import { type Connection, responseTimeoutMs } from './connection.ts'
import type { Deployment } from './deployment.ts'
import type { Protocol, Target } from './protocol.ts'
import type { SmallBroker } from './small-broker.ts'

const rssMbMax = 450
/** CPU time does not depend on the machine's load, unlike latency. */
const stallCpuMsMax = 1500
/** About a hundred times what the well-behaved clients need without overload. */
const progressMsMax = 30_000
/** The well-behaved clients hold a little at any time. */
const heldBytesMax = 1 << 20

export interface Problem {
  readonly step: string
  readonly text: string
}

export interface Result {
  steps: number
  peakRssMb: number
  writeLatenciesMs: number[]
  bystanderErrors: number
  readonly problems: Problem[]
}

/** What a step can do. Its connections are closed when it ends. */
export interface Step {
  readonly target: Target
  open(protocol: Protocol, target: Target): Promise<Connection>
  /** Waits until each well-behaved client has completed this many more requests, or one has failed. */
  awaitBystander(requests: number): Promise<void>
  report(problem: string | undefined): void
}

interface Running {
  readonly broker: SmallBroker
  readonly bystander: Bystander
}

const emptyResult = (): Result => ({
  steps: 0,
  peakRssMb: 0,
  writeLatenciesMs: [],
  bystanderErrors: 0,
  problems: [],
})

export class Trial {
  readonly deployment: Deployment
  readonly log: (line: string) => void
  private running: Running | undefined
  private result = emptyResult()

  constructor(deployment: Deployment, log: (line: string) => void) {
    this.deployment = deployment
    this.log = log
  }

  async target(): Promise<Target> {
    return (await this.start()).broker.target
  }

  async step(name: string, work: (step: Step) => Promise<void>): Promise<void> {
    const running = await this.start()
    const start = performance.now()
    const connections: Connection[] = []
    const problems: string[] = []
    const step: Step = {
      target: running.broker.target,
      open: async (protocol, target) => {
        const connection = await protocol.open(target)
        connections.push(connection)
        return connection
      },
      awaitBystander: requests => awaitBystander(running, requests),
      report: problem => {
        if (problem !== undefined) problems.push(problem)
      },
    }
    await work(step).catch((error: Error) => step.report(error.message))
    for (const connection of connections) connection.close()
    if (problems.length > 0 || running.bystander.hasErrors) await running.broker.awaitCrash()
    const figures = await this.evaluate(name, running, problems)
    this.log(`${name}: ${figures}, ${Math.round(performance.now() - start)} ms`)
  }

  /** Ends a case: the well-behaved clients must still work, and the memory must be free again. */
  async finish(): Promise<Result> {
    const { running } = this
    if (running !== undefined && this.result.steps > 0) {
      await this.step('afterwards', async step => {
        await step.awaitBystander(2)
        step.report(await awaitRelease(running.broker))
      })
    }
    const { result } = this
    this.result = emptyResult()
    return result
  }

  /** The next step gets a new broker, with the data of the fixture. */
  async reset(): Promise<void> {
    const { running } = this
    this.running = undefined
    await running?.bystander.stop()
    await running?.broker.stop()
  }

  private async start(): Promise<Running> {
    if (this.running !== undefined) return this.running
    const broker = await this.deployment.start()
    const bystander = new Bystander({ target: broker.admin, pid: broker.process.pid })
    this.running = { broker, bystander }
    await awaitBystander(this.running, 5)
    const { errors } = bystander.take()
    if (errors.length > 0) throw new Error(`without overload, ${errors[0]}`)
    return this.running
  }

  /** @returns the step's figures */
  private async evaluate(name: string, running: Running, reported: string[]): Promise<string> {
    const { broker, bystander } = running
    const { firstRssMb, peakRssMb, stallCpuMs, writeLatenciesMs, errors } = bystander.take()
    const { exitReason } = broker
    const { result } = this
    result.steps++
    result.peakRssMb = Math.max(result.peakRssMb, peakRssMb)
    const problems = exitReason === undefined ? reported : [exitReason]
    if (peakRssMb > rssMbMax) problems.push(`RSS rose from ${firstRssMb} to ${peakRssMb} MB`)
    if (exitReason === undefined) {
      result.writeLatenciesMs = result.writeLatenciesMs.concat(writeLatenciesMs)
      result.bystanderErrors += errors.length
      problems.push(...errors, ...broker.takeLoggedErrors().map(line => `logged ${line}`))
      if (stallCpuMs > stallCpuMsMax)
        problems.push(`a ping waited for ${stallCpuMs} ms of CPU time`)
    }
    result.problems.push(...problems.map(text => ({ step: name, text })))
    const isDamaged =
      errors.length > 0 || problems.some(problem => /^timeout|progress/.test(problem))
    if (exitReason !== undefined || peakRssMb > rssMbMax || isDamaged) await this.reset()
    return `${peakRssMb} MB, longest ping ${stallCpuMs} ms of CPU time`
  }
}

/** @throws if a client makes no progress */
async function awaitBystander({ broker, bystander }: Running, requests: number): Promise<void> {
  const lagging = bystander.expectRequests(requests)
  const deadline = performance.now() + progressMsMax
  while (lagging().length > 0 && broker.exitReason === undefined && !bystander.hasErrors) {
    if (performance.now() > deadline)
      throw new Error(`too little progress in ${progressMsMax} ms: ${lagging().join(', ')}`)
    await sleep(5)
  }
}

/** @returns the problem, if the memory is not released */
async function awaitRelease(broker: SmallBroker): Promise<string | undefined> {
  const deadline = performance.now() + responseTimeoutMs
  for (; ; await sleep(200)) {
    const bytes = await broker.heldBytes()
    if (Math.abs(bytes) <= heldBytesMax) return undefined
    if (performance.now() > deadline) return `no progress in releasing ${bytes} bytes`
  }
}

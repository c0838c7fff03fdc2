// Exactly-once processing by real clients in a cluster of three brokers. Two processes copy one topic to another in
// transactions, while one of them is paused until the group drops it, the coordinator stops, and the other is killed.

import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import type { GroupProtocol } from '../../support/kafka/members.ts'
import { run } from './process.ts'

const name = 'copy'
const partitions = 4
const recordsPerStep = 100
/** librdkafka's copier needs a transaction for each record, and can hang for 25 s after a failover. */
const stepMs = 240_000

/** A copier that is restarted whenever it exits, as by a supervisor. */
class Copier {
  /** The error of each process that exited by itself. */
  readonly failures: string[] = []
  private readonly command: readonly string[]
  private child: ChildProcess
  private isStopped = false

  constructor(command: readonly string[]) {
    this.command = command
    this.child = this.start()
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal)
  }

  stop(): void {
    this.isStopped = true
    this.signal('SIGKILL')
  }

  private start(): ChildProcess {
    const [program = '', ...args] = this.command
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'ignore'] })
    let out = ''
    child.stdout.on('data', (piece: Buffer) => void (out += piece.toString()))
    child.once('close', code => {
      if (code !== null) this.failures.push(out.trim())
      if (!this.isStopped) this.child = this.start()
    })
    return child
  }
}

/** `copier`: the command of tools/Copier.java or tools/copier.py. @returns a summary @throws if a check fails */
export async function exactlyOnce(
  copier: readonly string[],
  protocol: GroupProtocol,
): Promise<string> {
  const nodes = await ThreeNodes.prepare()
  const timeouts = { groupConsumerSessionTimeoutMs: 6000, groupConsumerHeartbeatIntervalMs: 500 }
  await nodes.startAll(() => ({ loglet: 'native', ...timeouts }))
  const bootstrap = (): string =>
    [...nodes.running.values()].map(({ port }) => `127.0.0.1:${port}`).join()
  const client = await nodes.connect()
  const admin = client.admin()
  const copiers: Copier[] = []
  const failures = (): string[] => copiers.flatMap(each => each.failures)
  const add = (id: string): Copier => {
    const added = new Copier([...copier, bootstrap(), name, protocol, id])
    copiers.push(added)
    return added
  }
  const until = async (what: string, isDone: () => Promise<boolean>): Promise<void> => {
    const deadline = performance.now() + stepMs
    while (!(await isDone())) {
      if (performance.now() > deadline) throw new Error(`${what}: timed out; ${failures().at(-1)}`)
      await sleep(100)
    }
  }
  const group = async () => (await admin.listGroups()).find(each => each.group === name)
  const members = (count: number): Promise<void> =>
    until(`${count} members`, async () => {
      const found = await group()
      return found?.members === count && found.state === 'stable'
    })
  let sent = 0
  const producer = client.producer()
  const send = (): Promise<unknown> =>
    Promise.all(
      Array.from({ length: recordsPerStep }, () =>
        producer.send(`${name}-in`, { value: `${sent}` }, { partition: sent++ % partitions }),
      ),
    )
  const copied = (): Promise<void> =>
    until(`${sent} records`, async () => {
      if ((await group()) === undefined) return false
      const described = await admin.describeGroup(name)
      return described.partitions.reduce((sum, { offset }) => sum + (offset ?? 0), 0) === sent
    })
  try {
    for (const topic of [`${name}-in`, `${name}-out`])
      await admin.createTopic(topic, { partitions })
    const first = add('first')
    await send()
    await copied()
    if (first.failures.length > 0) throw new Error(`without any fault: ${first.failures[0]}`)
    const second = add('second')
    await send()
    await members(2)
    await send()
    first.signal('SIGSTOP')
    await members(1)
    await copied()
    first.signal('SIGCONT')
    await members(2)
    await send()
    const coordinator = nodes.running.get('n1')?.broker.coordinator(name)?.node
    await nodes.stop(nodeNames.find(node => node === coordinator) ?? 'n1')
    await send()
    second.signal('SIGKILL')
    await copied()
    await checkCopy(bootstrap(), sent)
    return `${sent} records copied exactly once; ${failures().length} restarts after an error`
  } finally {
    for (const each of copiers) each.stop()
    await client.close()
    await nodes.close()
  }
}

/** Each partition of the copy has the numbers of its source, once and in order. */
async function checkCopy(bootstrap: string, count: number): Promise<void> {
  const kcat = ['kcat', '-b', bootstrap, '-C', '-e', '-q', '-t', `${name}-out`, '-f', '%p %s\n']
  const expected = Array.from({ length: partitions }, (_, partition) => partition)
  const lines = (await run(kcat)).out.trim().split('\n')
  for (const line of lines) {
    const [partition = 0, value] = line.split(' ').map(Number)
    if (value !== expected[partition])
      throw new Error(`partition ${partition} has ${value} instead of ${expected[partition]}`)
    expected[partition] = (value ?? 0) + partitions
  }
  if (lines.length !== count) throw new Error(`the copy has ${lines.length} of ${count} records`)
}

// A rolling change of `group.protocol` by real clients, under load, in a cluster of three brokers: from `classic` to
// `consumer` and back, with an eager and a cooperative group. A coordinator restarts while the groups are mixed.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import type { GroupProtocol } from '../../support/kafka/members.ts'

const topic = 'orders'
const partitions = 6
const memberNames = ['first', 'static', 'last']
const stepMs = 90_000

/** What the members of one group have reported. */
class GroupLog {
  readonly name: string
  readonly assignor: string
  readonly owners = new Map<string, string>()
  readonly records = new Set<string>()
  readonly faults: string[] = []
  duplicates = 0

  constructor(name: string, assignor: string) {
    this.name = name
    this.assignor = assignor
  }

  add(member: string, event: string, value: string): void {
    const owner = this.owners.get(value)
    const isOwnOrFree = (owner ?? member) === member
    if (event === 'record') {
      if (this.records.has(value)) this.duplicates++
      this.records.add(value)
    } else if (event === 'assigned' && isOwnOrFree) this.owners.set(value, member)
    // A consumer that closes during a rebalance may revoke partitions that it has not reported as assigned.
    else if (event === 'revoked' && isOwnOrFree) this.owners.delete(value)
    else this.faults.push(`${this.name}: ${member} ${event} ${value}, owned by ${owner}`)
  }

  get isBalanced(): boolean {
    const owners = [...this.owners.values()]
    const share = partitions / memberNames.length
    return memberNames.every(name => owners.filter(owner => owner === name).length === share)
  }
}

/** `members`: the command of tools/Members.java or tools/members.py. @returns a summary @throws if a check fails */
export async function migration([program = '', ...args]: readonly string[]): Promise<string> {
  const nodes = await ThreeNodes.prepare()
  const options = { loglet: 'native', groupConsumerHeartbeatIntervalMs: 200 }
  await nodes.startAll(() => options)
  const client = await nodes.connect()
  const admin = client.admin()
  await admin.createTopic(topic, { partitions })
  const groups = [new GroupLog('eager', 'range'), new GroupLog('cooperative', 'cooperative-sticky')]
  const bootstrap = [...nodes.running.values()].map(({ port }) => `127.0.0.1:${port}`).join()
  const child = spawn(program, [...args, bootstrap, topic], { stdio: ['pipe', 'pipe', 'ignore'] })
  createInterface(child.stdout).on('line', line => {
    const [group, member = '', event = '', ...value] = line.split(' ')
    groups.find(({ name }) => name === group)?.add(member, event, value.join(' '))
  })
  const producer = client.producer()
  let sent = 0
  const send = (): Promise<unknown> =>
    Promise.all(
      Array.from({ length: 3 * partitions }, () =>
        producer.send(topic, { value: `${sent}` }, { partition: sent++ % partitions }),
      ),
    )
  /** Produces records until the condition holds for both groups. */
  const until = async (
    what: string,
    isDone: (group: GroupLog) => boolean | Promise<boolean>,
    produces = true,
  ): Promise<void> => {
    const deadline = performance.now() + stepMs
    for (const group of groups)
      while (!(await isDone(group))) {
        const [fault] = groups.flatMap(({ faults }) => faults)
        if (fault !== undefined) throw new Error(`${what}: ${fault}`)
        if (performance.now() > deadline) throw new Error(`${what}: ${group.name} timed out`)
        await Promise.all([produces && send(), sleep(50)])
      }
  }
  const replace = async (names: readonly string[], protocol: GroupProtocol): Promise<void> => {
    for (const { name: group } of groups)
      for (const name of names) child.stdin.write(`${group} ${name} ${protocol}\n`)
    await until(`${names.join()} with ${protocol}`, async group => {
      if (!group.isBalanced) return false
      const { members, state } = await admin.describeGroup(group.name)
      const clientIds = members.map(({ clientId }) => clientId)
      const hasJoined = names.every(name => clientIds.includes(`${name}-${protocol}`))
      return hasJoined && state === 'stable' && members.length === memberNames.length
    })
  }
  try {
    await replace(memberNames, 'classic')
    await replace(['first'], 'consumer')
    const coordinator = nodes.running.get('n1')?.broker.coordinator('cooperative')?.node
    const node = nodeNames.find(name => name === coordinator) ?? 'n1'
    const port = nodes.running.get(node)?.port ?? 0
    await nodes.stop(node)
    await replace(['static'], 'consumer')
    await nodes.start(node, { ...options, port })
    await replace(['last'], 'consumer')
    for (const name of memberNames) await replace([name], 'classic')
    await until('the clients’ assignor', async ({ assignor, name }) => {
      return (await admin.describeGroup(name)).assignor === assignor
    })
    await send()
    await until('all records', group => group.isBalanced && group.records.size === sent, false)
    const faults = groups.flatMap(group => group.faults)
    if (faults.length > 0) throw new Error(faults.join('; '))
    const duplicates = groups.map(group => `${group.duplicates} ${group.name}`).join(', ')
    return `12 members replaced, ${sent} records read by both groups; duplicates: ${duplicates}`
  } finally {
    child.kill('SIGKILL')
    await client.close()
    await nodes.close()
  }
}

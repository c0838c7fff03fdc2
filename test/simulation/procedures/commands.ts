// The CLI commands of the procedures. Each goes to a random node that listens, and returns whether it has succeeded.

import { removeNode } from '../../../broker/cli/admin/remove-node.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import type { SimClient } from '../operator/sim-client.ts'
import { clusterAdminOf, temporaryErrors } from '../operator/sim-commands.ts'
import { peerUrlOf } from '../operator/sim-machine.ts'
import type { Codes } from '../strict.ts'
import { Process } from '../world.ts'
import type { Site } from './site.ts'

type Command = (via: string) => Promise<boolean>

interface RemoveOptions {
  readonly timeoutMs?: number
  readonly via?: string
}

const commonErrors = [...temporaryErrors, 'LOG_DIVERGED', 'TOO_FEW_NODES']

export function addNode(site: Site, node: string): Promise<boolean> {
  return run(site, `cluster add ${node}`, ['NODE_EXISTS'], pickNode(site, node), async via => {
    await site.client.request(via, 'addNode', { node, peerUrl: peerUrlOf(node) })
    return true
  })
}

/** The operator presses Ctrl-C after `timeoutMs`. */
export function remove(
  site: Site,
  node: string,
  { timeoutMs = 15_000, via: first }: RemoveOptions = {},
): Promise<boolean> {
  const { clock, world } = site.context
  const cli = new Process(world)
  const request: SimClient['request'] = async (via, op, fields) => {
    await cli.sleep(0)
    return site.client.request(via, op, fields)
  }
  const codes = ['INVALID_REQUEST', 'NODE_EXISTS', 'UNKNOWN_NODE']
  return run(site, `cluster remove ${node}`, codes, first ?? pickNode(site, node), via => {
    const removed = removeNode({
      node,
      force: false,
      urls: [`ws://${via}`],
      withAdmin: (url, work) => work(clusterAdminOf(request, new URL(url).hostname)),
      clock: cli,
      onProgress: () => {},
    })
    const interrupted = clock.sleep(timeoutMs).then(() => false)
    return Promise.race([removed.then(() => true), interrupted]).finally(() => cli.kill())
  })
}

export function cancelRemoval(site: Site, node: string): Promise<boolean> {
  return run(
    site,
    `cluster remove ${node} --cancel`,
    ['UNKNOWN_NODE'],
    pickNode(site, node),
    async via => {
      await site.client.request(via, 'drainNode', { node, cancel: true })
      return true
    },
  )
}

export function switchLog(site: Site): Promise<boolean> {
  const spec = site.context.rng.pick(site.specs)
  return run(site, `log switch ${spec}`, ['RECONFIGURE_CONFLICT'], pickNode(site), async via => {
    await site.client.request(via, 'switchLog', { spec })
    return true
  })
}

function pickNode({ context, hosts }: Site, except?: string): string | undefined {
  const listening = hosts.filter(({ machine, name }) => machine.node && name !== except)
  return listening.length === 0 ? undefined : context.rng.pick(listening).name
}

async function run(
  { context }: Site,
  line: string,
  codes: Codes,
  via: string | undefined,
  command: Command,
): Promise<boolean> {
  if (via === undefined) return false
  const name = line.split(' ', 2).join(' ')
  context.step(`${line} via ${via}`)
  try {
    const isDone = await command(via)
    if (!isDone) context.step(`Ctrl-C of ${line}`)
    context.count(`${name} ${isDone ? 'succeeded' : 'interrupted'}`)
    return isDone
  } catch (error) {
    const { code, message } = error as LogloomError
    context.step(`(${name} fails with ${code}: ${message.slice(0, 120)})`)
    context.strict.expect(name, [...commonErrors, ...codes], error)
    return false
  }
}

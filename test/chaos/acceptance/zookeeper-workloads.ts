// Recipes that rely on ZooKeeper's guarantees. Each step counts itself in the tally and checks its invariant. A lost
// watch event shows as a step that never ends.

import { createModes, op } from '../../support/broker/applications/zookeeper/requests.ts'
import type { Tally } from './table-workload.ts'
import { type FailoverSession, isLost } from './zookeeper-session.ts'

/** The lock recipe of ZooKeeper's manual. Its holders increment a counter without a version check. */
export class ZooKeeperLock {
  private readonly tally: Tally
  private holder: string | undefined
  private attempts = 0

  constructor(tally: Tally) {
    this.tally = tally
  }

  async setUp(session: FailoverSession): Promise<void> {
    await session.call(op.create('/lock', '0'), 'NodeExists')
  }

  async step(session: FailoverSession): Promise<void> {
    const { tally } = this
    const name = await this.acquire(session)
    tally.check(this.holder === undefined, 'two lock holders', [this.holder, name])
    this.holder = name
    const count = Number(String((await session.call(op.getData('/lock'))).data))
    tally.check(count === tally.of('lock'), 'wrong count under the lock', [count, tally.of('lock')])
    await session.call(op.setData('/lock', `${count + 1}`))
    tally.count('lock')
    this.holder = undefined
    await session.call(op.delete(`/lock/${name}`), 'NoNode')
  }

  private async acquire(session: FailoverSession): Promise<string> {
    // The prefix identifies the node if the response to its create is lost.
    const prefix = `${this.attempts++}-`
    const create = op.create(`/lock/${prefix}`, '', { mode: createModes.ephemeralSequential })
    let { error } = await session.send(create)
    for (;;) {
      if (error !== 'Ok' && !isLost(error)) throw new Error(`create failed with ${error}`)
      const queue = await session.call(op.getChildren('/lock'))
      queue.sort((a, b) => Number(a.slice(-10)) - Number(b.slice(-10)))
      const own = queue.filter(name => name.startsWith(prefix))
      if (own.length === 0 && isLost(error)) {
        error = (await session.send(create)).error
        continue
      }
      // A second node would be a create that took effect after the session had moved.
      if (own.length !== 1) throw new Error(`expected one node ${prefix} in ${queue.join()}`)
      error = 'Ok'
      const ahead = queue[queue.indexOf(own[0] as string) - 1]
      if (ahead === undefined) return own[0] as string
      await (await session.watch(`/lock/${ahead}`))?.fired
    }
  }
}

/** Changes a node while the session that watches it moves to another server. */
export async function watchWhileMoving(
  tally: Tally,
  watcher: FailoverSession,
  writer: FailoverSession,
): Promise<void> {
  const path = `/members/${watcher.id}`
  const watch = await watcher.watch(path)
  if (watch === undefined) throw new Error(`${path} is gone`)
  await Promise.all([watcher.move(), writer.call(op.setData(path, '')), watch.fired])
  const versions = [watch.stat.version, (await watcher.call(op.exists(path))).version] as const
  tally.check(versions[1] > versions[0], 'stale read after an event', versions)
  tally.count('watch')
}

/**
 * Pipelines writes that each store the node's next version, and sometimes moves with them in flight. The writes that
 * take effect must be a prefix that includes the acknowledged ones, and must be visible without a sync.
 */
export async function pipelineWrites(
  tally: Tally,
  session: FailoverSession,
  moves: boolean,
): Promise<void> {
  const path = `/members/${session.id}`
  const { version } = await session.call(op.exists(path))
  const writes = Array.from({ length: 20 }, (_, i) => op.setData(path, `${version + i + 1}`))
  const sent = (await session.connection()).pipeline(writes)
  const [responses] = await Promise.all([sent, moves && session.move()])
  const errors = responses.map(({ error }) => error)
  const acked = errors.filter(error => error === 'Ok').length
  const { data, stat } = await session.call(op.getData(path))
  const evidence = { version, errors, data: String(data), now: stat.version }
  tally.check(errors.slice(acked).every(isLost), 'unexpected write error', evidence)
  tally.check(stat.version >= version + acked, 'lost pipelined write', evidence)
  tally.check(Number(String(data)) === stat.version, 'late or skipped pipelined write', evidence)
  tally.count('pipeline')
}

// Deletes or resets a stopped group that has offsets and replayed dead letters. After the undo, it must have its
// offsets again, and get each of those letters once. None of them may be pending too.

import { checkEqual, checkFields } from '../../service/checks.ts'
import { recordsOf } from '../../service/record-model.ts'
import type { Item } from '../../service/responses.ts'
import { readErrors } from '../../service/service-client.ts'
import type { ServiceCluster } from '../../service/service-cluster.ts'
import type { UndoOperator } from './undo-operator.ts'

const source = { topic: 'invoices', partition: 0 }
const offsets = [...Array(8).keys()]

export class GroupMistakes {
  private readonly cluster: ServiceCluster
  private readonly operator: UndoOperator

  constructor(cluster: ServiceCluster, operator: UndoOperator) {
    this.cluster = cluster
    this.operator = operator
  }

  async run(mistakes: number): Promise<void> {
    const { cluster } = this
    const { client } = this.operator
    await client.command('createTopic', { topic: source.topic, partitions: 1 })
    await client.command('publish', { records: offsets.map(n => ({ ...source, value: `${n}` })) })
    for (let left = mistakes; left > 0 && !cluster.isHealed; left--) {
      await cluster.clock.latency(4000)
      await this.makeAndUndo(`billing-${left}`)
    }
  }

  private async makeAndUndo(group: string): Promise<void> {
    const { cluster, operator } = this
    const { client } = operator
    const { rng } = cluster
    const committed = [{ ...source, offset: 1 + rng.int(offsets.length) }]
    await client.write('commitOffsets', { group, offsets: committed })
    const letters = await this.writeLetters(group)
    const replayed = offsets.slice(0, 1 + rng.int(offsets.length))
    await client.write('replayDeadLetters', { ...letters, to: replayed.length })
    const mistake = rng.chance(0.75)
      ? await operator.make('group deletion', { group }, () =>
          client.tryWrite('deleteGroup', { group }, ['UNKNOWN_GROUP']),
        )
      : await operator.make('group reset', { group }, () =>
          client.write('resetOffsets', { group, topics: [source.topic], to: 'beginning' }),
        )
    await operator.notice(mistake)
    if (!(await operator.undo(mistake))) return
    await operator.repeat(mistake)
    const { partitions } = await client.read('describeGroup', { group })
    checkFields(`the offsets of ${group}`, partitions, committed)
    checkEqual(`the replays of ${group}`, await this.readReplays(group), replayed)
    const pending = (await client.read('listDeadLetters', letters)).letters
    const origins = pending.map(({ origin }) => origin?.offset)
    checkEqual(`the pending letters of ${group}`, origins, offsets.slice(replayed.length))
    cluster.add('replayed letters compared', replayed.length)
  }

  /** @returns the range of their topic, which has room for those that a deletion writes again */
  private async writeLetters(group: string) {
    const { client } = this.operator
    const topic = `${group}.dlq`
    await client.command('createTopic', { topic, partitions: 1 })
    const records = offsets.map(offset => {
      const origin = Object.entries({ ...source, offset, group })
      const headers = origin.map(([name, text]) => [`__dlq.errors.${name}`, `${text}`])
      return { topic, value: `${offset}`, headers: Object.fromEntries(headers) }
    })
    await client.command('publish', { records })
    return { topic, partition: 0, from: 0, to: 4 * offsets.length }
  }

  /** What a member that starts now gets. */
  private async readReplays(group: string): Promise<readonly number[]> {
    const { client } = this.operator
    const join = { group, memberId: 'member', topics: [source.topic], replays: true }
    const { assigned } = await client.write('joinGroup', join)
    const [replay] = assigned.filter(({ topic }) => topic !== source.topic)
    if (replay === undefined) return []
    const from = replay.offset ?? 'beginning'
    const fields = { topic: replay.topic, partition: 0, from, credit: 1 << 16, format: 'records' }
    for (;;) {
      const connection = await client.connect()
      if (!(await client.once(connection, 'subscribe', fields, readErrors))) connection.close()
      for (; connection.isOpen; await this.cluster.clock.sleep(50)) {
        const pushes = connection.pushes.filter(({ op }) => op === 'deliver' || op === 'end')
        if (pushes.some(({ op }) => op === 'end')) connection.close()
        else if (pushes.some(({ next, end }) => next === end)) {
          connection.close()
          const items = pushes.flatMap(push => push['items'] as Item[])
          return recordsOf(items).map(({ value }) => Number(value))
        }
      }
    }
  }
}
